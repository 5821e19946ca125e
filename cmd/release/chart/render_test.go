package chart

import (
	"bufio"
	"context"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"
)

// release is what a chart makes: at most one object of most kinds.
type release struct {
	StatefulSet             *appsv1.StatefulSet
	Deployment              *appsv1.Deployment
	DaemonSet               *appsv1.DaemonSet
	Service                 map[string]*corev1.Service
	Secret                  *corev1.Secret
	ConfigMap               *corev1.ConfigMap
	ServiceAccount          *corev1.ServiceAccount
	NetworkPolicy           *networkingv1.NetworkPolicy
	PodDisruptionBudget     *policyv1.PodDisruptionBudget
	HorizontalPodAutoscaler *autoscalingv2.HorizontalPodAutoscaler
	ServiceMonitor          *serviceMonitor

	hooks *release // the objects that Helm creates before an upgrade
	Job   *batchv1.Job
	notes string
}

// serviceMonitor has the fields of monitoring.coreos.com/v1 that the chart sets, by the names that the Prometheus operator gives them.
type serviceMonitor struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Selector  metav1.LabelSelector `json:"selector"`
		Endpoints []struct {
			Port          string         `json:"port"`
			Path          string         `json:"path"`
			Interval      string         `json:"interval"`
			Scheme        string         `json:"scheme"`
			TLSConfig     map[string]any `json:"tlsConfig"`
			Authorization struct {
				Credentials corev1.SecretKeySelector `json:"credentials"`
			} `json:"authorization"`
		} `json:"endpoints"`
	} `json:"spec"`
}

// pod returns the template of the pods, whatever makes them.
func (r *release) pod() corev1.PodTemplateSpec {
	switch {
	case r.StatefulSet != nil:
		return r.StatefulSet.Spec.Template
	case r.Deployment != nil:
		return r.Deployment.Spec.Template
	}
	return r.DaemonSet.Spec.Template
}

// render returns what Helm makes of the chart with these values, in a cluster that has these objects.
func render(t *testing.T, values string, have ...metav1.Object) (*release, error) {
	t.Helper()
	texts, err := texts(t, values, have...)
	if err != nil {
		return nil, err
	}
	r := &release{Service: map[string]*corev1.Service{}, hooks: new(release)}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if strings.HasSuffix(name, "NOTES.txt") {
			r.notes = texts[name]
			continue
		}
		documents := utilyaml.NewYAMLReader(bufio.NewReader(strings.NewReader(texts[name])))
		for {
			text, err := documents.Read()
			if err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			if json, err := yaml.YAMLToJSON(text); err == nil && string(json) == "null" {
				continue
			}
			if strings.Contains(string(text), "helm.sh/hook:") {
				r.hooks.add(t, name, text)
			} else {
				r.add(t, name, text)
			}
		}
	}
	return r, nil
}

// add decodes an object as its own type, in which every field must be known.
func (r *release) add(t *testing.T, name string, text []byte) {
	t.Helper()
	var is metav1.TypeMeta
	if err := yaml.Unmarshal(text, &is); err != nil {
		t.Fatalf("%s: %v:\n%s", name, err, text)
	}
	if is.Kind == "Service" {
		s := new(corev1.Service)
		if err := yaml.UnmarshalStrict(text, s); err != nil {
			t.Fatalf("%s: %v:\n%s", name, err, text)
		}
		r.Service[s.Name] = s
		return
	}
	field := reflect.ValueOf(r).Elem().FieldByName(is.Kind)
	if !field.IsValid() || !field.IsNil() {
		t.Fatalf("%s: a second %s, or one that is not expected", name, is.Kind)
	}
	field.Set(reflect.New(field.Type().Elem()))
	if err := yaml.UnmarshalStrict(text, field.Interface()); err != nil {
		t.Fatalf("%s: %v:\n%s", name, err, text)
	}
	if want := apiVersions[is.Kind]; is.APIVersion != want {
		t.Errorf("%s: the %s is of %s, want %s", name, is.Kind, is.APIVersion, want)
	}
}

// apiVersions are those of the Go types in release.
var apiVersions = map[string]string{
	"StatefulSet": "apps/v1", "Deployment": "apps/v1", "DaemonSet": "apps/v1", "Secret": "v1", "ConfigMap": "v1", "ServiceAccount": "v1",
	"NetworkPolicy": "networking.k8s.io/v1", "PodDisruptionBudget": "policy/v1", "HorizontalPodAutoscaler": "autoscaling/v2",
	"ServiceMonitor": "monitoring.coreos.com/v1", "Job": "batch/v1",
}

// texts returns what the templates make, by their names.
func texts(t *testing.T, values string, have ...metav1.Object) (map[string]string, error) {
	t.Helper()
	return textsIn(t, "limits", values, have...)
}

// textsIn is like texts, for a release in the given namespace.
func textsIn(t *testing.T, namespace, values string, have ...metav1.Object) (map[string]string, error) {
	t.Helper()
	ours, err := loader.Load(".")
	if err != nil {
		t.Fatal(err)
	}
	given, err := common.ReadValues([]byte(values))
	if err != nil {
		t.Fatalf("%v:\n%s", err, values)
	}
	options := common.ReleaseOptions{Name: "drossel", Namespace: namespace, IsInstall: len(have) == 0, IsUpgrade: len(have) > 0}
	all, err := util.ToRenderValues(ours, given, options, nil)
	if err != nil {
		return nil, err
	}
	return engine.RenderWithClientProvider(ours, all, objects{have: have})
}

// objects is the part of the Kubernetes API that the chart asks.
type objects struct {
	dynamic.NamespaceableResourceInterface
	have []metav1.Object
	kind string
}

func (o objects) GetClientFor(_, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	o.kind = kind
	return o, true, nil
}

func (o objects) Namespace(string) dynamic.ResourceInterface { return o }

func (o objects) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	for _, have := range o.have {
		if have.GetName() == name && reflect.TypeOf(have).Elem().Name() == o.kind {
			fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(have)
			return &unstructured.Unstructured{Object: fields}, err
		}
	}
	return nil, apierrors.NewNotFound(schema.GroupResource{Resource: o.kind}, name)
}
