package chart

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

const withMonitoring = "metrics: {prometheusRule: {enabled: true, labels: {release: p}}, dashboards: {enabled: true, labels: {a: b}}}"

func TestRulesAndDashboards(t *testing.T) {
	all, err := texts(t, "metrics: {prometheusRule: {enabled: true, labels: {release: p}}, dashboards: {enabled: true}}")
	if err != nil {
		t.Fatal(err)
	}
	const dir = "../../../node/metrics/"
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	decode := func(text string, into any) {
		if err := yaml.UnmarshalStrict([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	var rule struct {
		metav1.TypeMeta   `json:",inline"`
		metav1.ObjectMeta `json:"metadata"`
		Spec              any `json:"spec"`
	}
	var want any
	decode(all["drossel/templates/prometheusrule.yaml"], &rule)
	decode(read(dir+"alerts.yaml"), &want)
	if rule.Labels["release"] != "p" || !reflect.DeepEqual(rule.Spec, want) {
		t.Errorf("the rules differ from alerts.yaml, or lack their label: %+v", rule)
	}

	var dashboards corev1.ConfigMap
	decode(all["drossel/templates/dashboards.yaml"], &dashboards)
	names, _ := filepath.Glob(dir + "dashboards/*.json")
	if len(names) == 0 || dashboards.Labels["grafana_dashboard"] != "1" {
		t.Errorf("dashboards %q with the labels %v", names, dashboards.Labels)
	}
	for _, name := range names {
		if dashboards.Data["drossel-"+filepath.Base(name)] != read(name) {
			t.Errorf("%s is missing or changed", name)
		}
	}
}
