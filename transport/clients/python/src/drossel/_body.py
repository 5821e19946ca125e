"""Follows the body of a streamed response, for WSGI and Django."""

from collections.abc import Callable, Iterable, Iterator
from typing import Self

from ._outcome import Admission
from ._runtime import run


class Body:
    """Ends an admission with the body. A generator would not do so if it were closed before its first chunk."""

    def __init__(self, chunks: Iterable[bytes], admission: Admission, on_chunk: Callable[[], None]) -> None:
        self._chunks = chunks
        self._iterator: Iterator[bytes] | None = None
        self._admission = admission
        self._on_chunk = on_chunk

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> bytes:
        try:
            if self._iterator is None:
                self._iterator = iter(self._chunks)
            chunk = next(self._iterator, None)
            self._on_chunk()  # an empty body also starts the response
        except BaseException as error:
            run(self._admission.end(error))
            raise
        if chunk is None:
            run(self._admission.end())
            raise StopIteration
        return chunk

    def close(self) -> None:
        try:
            if close := getattr(self._chunks, "close", None):
                close()
        finally:
            run(self._admission.end())
