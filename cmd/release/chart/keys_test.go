package chart

import (
	"maps"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// TestKeysStayOutOfRevisions: a rollback restores whatever is in a manifest, and runs no hook of an installation or upgrade.
func TestKeysStayOutOfRevisions(t *testing.T) {
	secret := func(name, annotation, token string) *corev1.Secret {
		s := &corev1.Secret{Data: map[string][]byte{"secret": []byte("kept"), "admin-token": []byte(token)}}
		s.Name, s.Annotations = name, map[string]string{annotation: "any"}
		return s
	}
	type have = []metav1.Object
	const (
		nowhere, manifest, hook = "nowhere", "", "pre-install,pre-upgrade"

		moved = "adminToken: {existingSecret: own}"
		both  = moved + "\nclusterSecret: {existingSecret: own}"
	)
	keys := func(token string) *corev1.Secret { return secret("drossel-keys", "helm.sh/hook", token) }
	earlier, own := secret("drossel-keys", "meta.helm.sh/release-name", "old"), secret("own", "any", "new\n")
	mounting := func(values string) *corev1.Service { return must(t, values).Service["drossel-nodes"] }
	for name, tt := range map[string]struct {
		helm, values string
		have         have
		where, token string
	}{
		"installation":             {"v3.19.0", "", nil, hook, "drossel_"},
		"installation, own token":  {"v4.2.0", moved, nil, hook, "drossel_unused_"},
		"upgrade":                  {"v3.19.0", "", have{keys("old")}, nowhere, ""},
		"deleted token":            {"v4.2.0", "", have{keys("")}, hook, "drossel_"},
		"without the API":          {withoutAPI, "", nil, manifest, "drossel_"},
		"earlier chart":            {"v4.2.0", "", have{earlier}, nowhere, ""},
		"earlier chart, old Helm":  {"v4.1.4", "", have{earlier}, manifest, "old"},
		"move":                     {"v4.2.0", moved, have{keys("old"), own}, hook, "drossel_unused_"},
		"move of both":             {"v4.2.0", both, have{keys("old"), own}, hook, "drossel_unused_"},
		"move of the same token":   {"v4.2.0", both, have{keys("new"), own}, nowhere, ""},
		"move to a late Secret":    {"v4.2.0", moved, have{keys("old")}, "post-install,post-upgrade", "drossel_unused_"},
		"upgrade after a move":     {"v4.2.0", moved, have{keys("drossel_unused_1"), own, mounting(moved)}, nowhere, ""},
		"move after a rollback":    {"v4.2.0", moved, have{keys("drossel_unused_1"), own, mounting("")}, hook, "drossel_unused_"},
		"old Helm after a new one": {"v3.19.0", "", have{earlier, mounting("")}, nowhere, ""},
	} {
		t.Run(name, func(t *testing.T) {
			all, err := textsBy(t, tt.helm, tt.values, tt.have...)
			if err != nil {
				t.Fatal(err)
			}
			var got corev1.Secret
			first, _, _ := strings.Cut(all["drossel/templates/keys.yaml"], "---\n")
			if err := yaml.UnmarshalStrict([]byte(first), &got); err != nil {
				t.Fatal(err)
			}
			where := got.Annotations["helm.sh/hook"]
			if got.Name == "" {
				where = nowhere
			}
			if token := string(got.Data["admin-token"]); where != tt.where || !strings.HasPrefix(token, tt.token) {
				t.Errorf("the token %q is in %q, want %q in %q", token, where, tt.token, tt.where)
			}
			if where != nowhere && tt.have != nil && string(got.Data["secret"]) != "kept" {
				t.Errorf("the cluster's secret has changed to %q", got.Data["secret"])
			}
		})
	}
}

// projected returns the keys that the pods of r read, if these Secrets exist. As in the kubelet, a later source wins.
func projected(t *testing.T, r *release, secrets ...*corev1.Secret) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, source := range r.pod().Spec.Volumes[0].Projected.Sources {
		var data map[string][]byte
		for _, s := range secrets {
			if s.Name == source.Secret.Name {
				data = s.Data
			}
		}
		if data == nil && !*source.Secret.Optional {
			t.Fatalf("the pods wait for the Secret %s", source.Secret.Name)
		}
		for key, value := range data {
			if len(source.Secret.Items) == 0 || source.Secret.Items[0].Key == key {
				files[key] = string(value)
			}
		}
	}
	return files
}

func TestKeysWithoutHooks(t *testing.T) {
	first := must(t, "")
	want := projected(t, first, first.fallback)
	if len(want["secret"]) < 43 || len(want["admin-token"]) < 43 || first.fallback.Annotations["helm.sh/resource-policy"] != "keep" {
		t.Fatalf("an installation has the keys %q, in a Secret with %v", want, first.fallback.Annotations)
	}
	hooked := projected(t, first, first.hooks.Secret)
	if hooked["secret"] != want["secret"] || hooked["admin-token"] == want["admin-token"] || first.hooks.fallback == nil {
		t.Errorf("with hooks, it has the keys %q, want only the secret of %q, and deletes %v", hooked, want, first.hooks.fallback)
	}

	disk := new(corev1.PersistentVolumeClaim)
	disk.Name = "data-drossel-0"
	next, err := render(t, "", disk, first.fallback)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*corev1.Secret{next.fallback, next.hooks.Secret} {
		if got := projected(t, next, s); !maps.Equal(got, want) {
			t.Errorf("after an upgrade, %s has the keys %q, want %q", s.Name, got, want)
		}
	}

	rotated := first.hooks.Secret.DeepCopy()
	rotated.Data["admin-token"] = []byte("rotated")
	if got := projected(t, first, first.fallback, rotated)["admin-token"]; got != "rotated" {
		t.Errorf("after a rollback over a rotation, the token is %q", got)
	}
	later, err := render(t, "", disk, first.fallback, rotated)
	if err != nil {
		t.Fatal(err)
	}
	if later.fallback.Data != nil || later.hooks.fallback == nil || later.hooks.Secret != nil {
		t.Errorf("a later upgrade has the fallback %q, deletes %v, and writes %v", later.fallback.Data, later.hooks.fallback, later.hooks.Secret)
	}

	delete(rotated.Data, "secret")
	partial, err := render(t, "", disk, first.fallback, rotated)
	if err != nil {
		t.Fatal(err)
	}
	if got := projected(t, partial, partial.hooks.Secret); got["secret"] != want["secret"] || got["admin-token"] != "rotated" {
		t.Errorf("with only a token in drossel-keys, an upgrade has the keys %q", got)
	}
}
