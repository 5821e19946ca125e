"""Rates with several windows, as in Go's policy.ParseWindows. rates.json tests both."""

import re

from ._rate import CALENDARS, ParsedRate, parse_quota, parse_rate

_MAX_WINDOWS = 8

# As at a node, a key has a counter for each class of periods: _PERIOD_UNIT times a power of two.
_PERIOD_UNIT = 125_000_000
_LAST_RATE_CLASS = 29

# Each period of quotas has a further class.
_QUOTA_CLASSES = {period: _LAST_RATE_CLASS + i for i, period in enumerate(CALENDARS, 1)}
LAST_CLASS = _LAST_RATE_CLASS + len(CALENDARS)

_UNITS = {"d": 86_400 * 10**9, "h": 3600 * 10**9, "min": 60 * 10**9, "s": 10**9, "ms": 10**6, "us": 1000, "ns": 1}


def with_semicolons(text: str) -> str:
    """Replaces the commas between windows with semicolons. One after a digit belongs to a count."""
    return re.sub("([^0-9]),", r"\1;", text) if "," in text else text


def parse_windows(text: object, what: str = "rate") -> list[ParsedRate]:
    """Returns the windows of a rate such as "5/s; 1000/d", shortest first, or raises ValueError."""
    if isinstance(text, str):
        text = with_semicolons(text)
    if not isinstance(text, str) or ";" not in text:
        return [parse_rate(text, what)]
    if text.count(";") >= _MAX_WINDOWS:
        raise ValueError(f"drossel: {what} has too many windows, want at most {_MAX_WINDOWS}")
    windows = [parse_rate(part, f"window {i} of {what}") for i, part in enumerate(text.split(";"), 1)]
    windows.sort(key=lambda window: window.period_ns)
    if any(window.algorithm == "paced" for window in windows[1:]):
        raise ValueError(f"drossel: only the shortest window of {what} can be paced")
    periods = {window.period_ns for window in windows}
    if min(len(periods), len(classes_of(windows))) < len(windows):
        raise ValueError(
            f"drossel: two windows of {what} would share their counts: "
            "remove one, or make one period at least twice the other"
        )
    return windows


def parse_rate_and_quota(rate: object, quota: object) -> list[ParsedRate]:
    """Returns the windows of a rate, and then that of a quota. Either may be empty, but not both."""
    if quota in (None, ""):
        return parse_windows(rate)
    return [parse_quota(quota)] if rate in (None, "") else [*parse_windows(rate), parse_quota(quota)]


def class_of(amount: int, period_ns: int, algorithm: str | None = None) -> int:
    if algorithm == "quota":
        return _QUOTA_CLASSES[period_ns]
    return min((period_ns // _PERIOD_UNIT).bit_length(), _LAST_RATE_CLASS) if amount else _LAST_RATE_CLASS


def class_end(window: ParsedRate) -> int:
    """Returns the shortest period of the next class."""
    return _PERIOD_UNIT << class_of(window.amount, window.period_ns)


def classes_of(windows: list[ParsedRate]) -> set[int]:
    return {class_of(*window) for window in windows}


def window_name(period_ns: int, algorithm: str | None, is_alone: bool) -> str:
    """Returns the name of a window in decisions and headers."""
    if algorithm == "quota":
        return f"inline-{CALENDARS[period_ns]}"
    if is_alone:
        return "inline"
    return next(f"inline-{period_ns // ns}{unit}" for unit, ns in _UNITS.items() if period_ns % ns == 0)
