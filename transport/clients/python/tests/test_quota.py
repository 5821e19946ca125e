"""Quotas in code. local.json has their arithmetic and headers."""

import time
from datetime import datetime
from types import SimpleNamespace

import pytest
from conftest import PATIENCE, error
from test_frameworks import ANN, ROUTES, flask_routes

import drossel.flask
from drossel import Drossel, DrosselError, _quota


@pytest.fixture(autouse=True)
def set_date(monkeypatch):
    """Stops the calendar of quotas, and returns a function that moves it."""
    clock = SimpleNamespace(time_ns=lambda: clock.now, gmtime=time.gmtime)
    monkeypatch.setattr(_quota, "time", clock)

    def move(date):
        clock.now = int(datetime.fromisoformat(date).timestamp()) * 10**9

    move("2028-12-31T23:00Z")
    return move


def statuses(web, *quotas):
    return [web.get("/a/1", headers={**ANN, "quota": quota}).status_code for quota in quotas]


@pytest.mark.parametrize(("routes", "kind"), ROUTES)
def test_a_quota_from_a_function_keeps_its_usage_and_renews(routes, kind, set_date):
    errors = []
    client = kind(local=True, on_error=errors.append)
    web = routes(client, policy="exports", rate="100/s", quota=lambda request: request.headers.get("quota"))
    assert statuses(web, "1/month", "1/month", "2/month", "2/month") == [200, 429, 200, 429]
    set_date("2029-01-01T00:00Z")
    assert statuses(web, "1/month", "1/month", "", "5/s") == [200, 429, 500, 500]
    assert ["want one quota" in str(each) for each in errors] == [True, True]


def test_a_clock_that_steps_back_does_not_renew_a_quota(set_date):
    client = Drossel(local=True)
    for date, retry_after in ("2028-03-01T00:00Z", None), ("2028-02-29T23:00Z", 25 * 3600), ("2027-01-01T23:00Z", 3600):
        set_date(date)
        assert client.check("exports", key="ann", limit={"quota": "1/day"}).retry_after == retry_after


def test_a_quota_needs_a_name(caplog):
    with pytest.raises(TypeError, match=r"needs a name.*option policy"):
        drossel.flask.limit(Drossel(local=True), rate="5/s", quota="9/month")
    web = flask_routes(Drossel(local=True), policy=lambda _: None, rate="5/s", quota="9/month")
    assert statuses(web, "") == [500]
    assert "needs a name" in caplog.text


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"rate": "5/s", "quota": None}, "quota is empty"),
        ({"rate": None, "quota": "9/month"}, "rate is empty"),
        ({"quota": 1000}, "want a str"),
        ({"quota": "monthly"}, "want one quota"),
        ({"quota": "9/month", "burst": 2}, "needs a rate"),
        ({"quota": "9/month", "in_flight": True}, "needs a policy"),
    ],
)
def test_invalid_options(options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        drossel.flask.limit(Drossel(local=True), policy="exports", **options)


def test_an_unknown_period_fails_only_its_route(caplog):
    web = flask_routes(Drossel(local=True), policy="exports", quota="9/fortnight")
    assert "want one quota" in caplog.text
    assert statuses(web, "") == [500]


@pytest.mark.parametrize(
    ("refusal", "advice"),
    [
        ({"reason": "mismatch", "message": "add --data-dir"}, "add --data-dir"),
        ({"message": 'invalid request: unknown field "limit.quota", known fields: burst, rate'}, "upgrade all to 0.10"),
    ],
)
def test_a_daemon_that_refuses_quotas_causes_status_500(node, caplog, refusal, advice):
    node.answers["/v1/check"] = error(400, "invalid_argument", **refusal)
    client = Drossel(node.url, timeout=PATIENCE, fail_local=True)
    assert statuses(flask_routes(client, policy="exports", quota="9/month"), "") == [500]
    assert advice in caplog.text
    with pytest.raises(DrosselError, match=advice):
        client.check("exports", key="ann", limit={"quota": "9/month"})
    assert [body["limit"] for body in node.sent("/v1/check")] == [{"quota": "9/month"}] * 2


def test_fail_local_counts_and_refunds_a_quota(refusing_url):
    client = Drossel(refusing_url, timeout=PATIENCE, fail_local=True)
    call = {"key": "ann", "limit": {"quota": "1/month"}}
    assert [client.check("exports", **call).allowed for _ in range(2)] == [True, False]
    client.refund("exports", **call)
    assert client.check("exports", **call)


def test_wait_takes_a_quota():
    client = Drossel(local=True)
    assert client.wait("exports", key="ann", quota="1/month", max_wait=60)
    denial = client.wait("exports", key="ann", rate="5/s", quota="1/month", max_wait=60)
    assert (denial.allowed, denial.limit_name) == (False, "inline-month")
    with pytest.raises(ValueError, match="want one quota"):
        client.wait("exports", key="ann", rate="5/s", quota=None)
