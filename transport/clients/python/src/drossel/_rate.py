"""The grammar of limits in code.

That of rates is Go's policy.ParseInlineRate, and rates.json tests both. That of quotas is policy.ParseQuota, and
local.json tests both.
"""

import re
from typing import NamedTuple

_SECOND = 10**9
_UNITS = {
    name: nanoseconds
    for names, nanoseconds in {
        "week weeks w wk wks": 604_800 * _SECOND,
        "d day days": 86_400 * _SECOND,
        "h hour hours hr hrs": 3600 * _SECOND,
        "min minute minutes mins m": 60 * _SECOND,
        "s second seconds sec secs": _SECOND,
        "ms millisecond milliseconds msec msecs": 1_000_000,
        "us microsecond microseconds \u00b5s \u03bcs": 1000,
        "ns nanosecond nanoseconds": 1,
    }.items()
    for name in names.split()
}

CALENDARS = {
    **{_UNITS[name]: name for name in ("minute", "hour", "day", "week")},
    31 * _UNITS["day"]: "month",
    366 * _UNITS["day"]: "year",
}
"""The periods of quotas, by the length of their longest windows."""

_SCALES = {"": 1, "k": 1000, "M": 1_000_000}

_RATE = re.compile(r" ?(0|[1-9](?:_?[0-9]){0,15})([kM]?)(?: ?/ ?| per )(\S+(?: \S+)??)(?: (sliding|paced))? ?")
_PERIOD = re.compile(r"([1-9][0-9]{0,18})? ?(\D+)")
_GO_DURATION = re.compile(
    r"(?:Nh)?(?:Nm)?(?:N(?:\.([0-9]{0,8}[1-9]))?([mu\u00b5\u03bc]?s))?".replace("N", "(0|[1-9][0-9]{0,18})")
)


class ParsedRate(NamedTuple):
    amount: int  # per period
    period_ns: int
    algorithm: str | None  # "sliding", "paced", "quota", or None for a token bucket


def parse_rate(text: object, what: str = "rate") -> ParsedRate:
    """Parses a rate such as "5/min", "50k per day", "5/1m30s" or "17/3s sliding", or raises ValueError."""
    if isinstance(text, str) and (found := _RATE.fullmatch(re.sub(" +", " ", text))):
        amount = int(found[1]) * _SCALES[found[2]]
        period = _simple_period(found[3]) or _go_duration(found[3])
        if amount <= 2**53 and 0 < period < 2**63:
            return ParsedRate(amount, period, found[4])
    raise ValueError(
        f'drossel: {what} is {text!r:.80}, want one rate such as "5/min" or "50k/12h": '
        f"a whole number per ms, s, min, h, d or week{_advice(f'{text!r:.80}')}"
    )


def parse_quota(text: object, what: str = "quota") -> ParsedRate:
    """Parses a quota such as "1000/month" or "50 per day", or raises ValueError."""
    if isinstance(text, str) and (found := _RATE.fullmatch(re.sub(" +", " ", text))) and not found[4]:
        amount = int(found[1]) * _SCALES[found[2]]
        unit = _unit_name(found[3])
        for period, name in CALENDARS.items():
            if amount <= 2**53 and (unit in (name, f"{name}s") or _UNITS.get(unit) == period):
                return ParsedRate(amount, period, "quota")
    raise ValueError(
        f'drossel: {what} is {text!r:.80}, want one quota such as "1000/month": '
        "a whole number per minute, hour, day, week, month or year"
    )


def _advice(text: str) -> str:
    """Returns what to write instead of another library's spelling, or nothing."""
    if re.search("month|year", text, re.IGNORECASE):
        return '; for a calendar month or year, write quota instead of rate, as in quota="1000/month"'
    if len(re.findall("/| per ", text)) > 1:
        return '; separate several windows with semicolons, as in "5/min; 100/d"'
    return ""


def _unit_name(unit: str) -> str:
    """Lowers the first letter of a unit. "M" stays, and is no unit, because it could mean minute or month."""
    return re.sub("^(?!M$)[A-Z]", lambda letter: letter[0].lower(), unit)


def _simple_period(text: str) -> int:
    """Returns the nanoseconds of a period such as "10min", or 0."""
    found = _PERIOD.fullmatch(text)
    if not found:
        return 0
    return int(found[1] or 1) * _UNITS.get(_unit_name(found[2]), 0)


def _go_duration(text: str) -> int:
    """Returns the nanoseconds of a period such as "1m0s" or "1.5s", or 0."""
    found = _GO_DURATION.fullmatch(text)
    if not found:
        return 0
    hours, minutes, whole, fraction, unit = found.groups("")
    last_digit: int = _UNITS[unit or "s"] // 10 ** len(fraction)
    if not last_digit:
        return 0
    return (int(hours or 0) * 60 + int(minutes or 0)) * 60 * _SECOND + int(whole + fraction or 0) * last_digit
