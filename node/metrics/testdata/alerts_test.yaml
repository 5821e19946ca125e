# promtool test rules node/metrics/testdata/alerts_test.yaml
rule_files: [../alerts.yaml]
tests:
  - name: a policy that always denies much is no news
    interval: 1m
    input_series:
      - {series: 'drossel_checks_total{policy="api",verdict="denied"}', values: 0+60x120 7200+6000x60}
      - {series: 'drossel_checks_total{policy="free",verdict="denied"}', values: 0+6000x180}
    promql_expr_test:
      - {eval_time: 110m, exp_samples: [], expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})'}
      - {eval_time: 135m, exp_samples: [{labels: '{alertname="DrosselDenialsRise"}', value: 1}], expr: *firing}
  - name: one owner among three gets hot
    interval: 1m
    input_series:
      - {series: 'drossel_checks_served_total{instance="a"}', values: 0+120000x30 3600000+900000x30}
      - {series: 'drossel_checks_served_total{instance="b"}', values: 0+120000x60}
      - {series: 'drossel_checks_served_total{instance="c"}', values: 0+120000x60}
    promql_expr_test:
      - {eval_time: 25m, exp_samples: [], expr: *firing}
      - {eval_time: 50m, exp_samples: [{labels: '{alertname="DrosselHotOwner"}', value: 1}], expr: *firing}
  - name: a node is cut off
    interval: 1m
    input_series:
      - {series: 'drossel_ownership_fenced_seconds', values: 0+0x10 60+60x10}
    promql_expr_test:
      - {eval_time: 11m, exp_samples: [], expr: *firing}
      - {eval_time: 15m, exp_samples: [{labels: '{alertname="DrosselClusterSplit"}', value: 1}], expr: *firing}
  - name: two parts go on by themselves
    interval: 1m
    input_series:
      - {series: 'drossel_ring_epoch{instance="a"}', values: 7+0x20}
      - {series: 'drossel_ring_epoch{instance="b"}', values: 7+0x10 9+0x10}
    promql_expr_test:
      - {eval_time: 11m, exp_samples: [], expr: *firing}
      - {eval_time: 15m, exp_samples: [{labels: '{alertname="DrosselClusterSplit"}', value: 1}], expr: *firing}
  - name: a node does not come back
    interval: 1m
    input_series:
      - {series: 'drossel_ring_members', values: 5+0x70 4+0x30}
    promql_expr_test:
      - {eval_time: 80m, exp_samples: [], expr: *firing}
      - {eval_time: 90m, exp_samples: [{labels: '{alertname="DrosselClusterShrunk"}', value: 1}], expr: *firing}
  - name: Redis is away
    interval: 1m
    input_series:
      - {series: 'drossel_checks_total{policy="api",verdict="allowed"}', values: 0+600x30}
      - {series: 'drossel_checks_degraded_total{policy="api"}', values: 0+1x10 10+600x20}
    promql_expr_test:
      - {eval_time: 10m, exp_samples: [], expr: *firing}
      - {eval_time: 20m, exp_samples: [{labels: '{alertname="DrosselFailureRulesDecide"}', value: 1}], expr: *firing}
  - name: a node keeps its policies
    interval: 1m
    input_series:
      - {series: 'drossel_policy_edition{instance="a"}', values: 1+0x20}
      - {series: 'drossel_policy_edition{instance="b"}', values: 1+0x10 2+0x10}
    promql_expr_test:
      - {eval_time: 12m, exp_samples: [], expr: *firing}
      - {eval_time: 20m, exp_samples: [{labels: '{alertname="DrosselPoliciesDiffer"}', value: 1}], expr: *firing}
  - name: the sink is away
    interval: 1m
    input_series:
      - {series: 'drossel_usage_oldest_event_seconds', values: 0+60x60}
    promql_expr_test:
      - {eval_time: 30m, exp_samples: [], expr: *firing}
      - {eval_time: 40m, exp_samples: [{labels: '{alertname="DrosselUsageBehind"}', value: 1}], expr: *firing}
  - name: a price is ten times too high
    interval: 1m
    input_series:
      - {series: 'drossel_usage_amount_total{policy="chat",unit="price"}', values: 0+1x1620 1620+10x120}
    promql_expr_test:
      - {eval_time: 27h, exp_samples: [], expr: *firing}
      - {eval_time: 28h, exp_samples: [{labels: '{alertname="DrosselUnusualBill"}', value: 1}], expr: *firing}
