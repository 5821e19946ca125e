package chart

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestKeysInRevisions: a rollback restores whatever is in a manifest. So the user's keys stay out of it, and the
// notes warn of generated ones.
func TestKeysInRevisions(t *testing.T) {
	secret := func(name, token string) *corev1.Secret {
		s := &corev1.Secret{Data: map[string][]byte{"secret": []byte("kept"), "admin-token": []byte(token)}}
		s.Name = name
		return s
	}
	running := func(values string, have ...metav1.Object) *corev1.Service {
		r, err := render(t, values, have...)
		if err != nil {
			t.Fatal(err)
		}
		return r.Service["drossel-nodes"]
	}
	const (
		moved = "adminToken: {existingSecret: other}"
		both  = moved + "\nclusterSecret: {existingSecret: other}"
		named = "{adminToken: {existingSecret: drossel-keys}, clusterSecret: {existingSecret: drossel-keys}}"

		contains = "this revision contains the keys"
		earlier  = "earlier revisions may contain the keys"
	)
	own := secret("drossel-keys", "old")
	other := secret("other", "new\n")
	generated := secret("drossel-keys", "old")
	generated.Annotations = map[string]string{"meta.helm.sh/release-name": "drossel"}
	unprotected := generated.DeepCopy()
	unprotected.Annotations["drossel.dev/unmanaged"] = "true"
	takenOut := unprotected.DeepCopy()
	takenOut.Annotations["helm.sh/resource-policy"] = "keep"
	nodes := must(t, "").StatefulSet

	type have = []metav1.Object
	for name, tt := range map[string]struct {
		values           string
		have             have
		warning, refusal string
	}{
		"own, installation":    {have: have{own}},
		"own, upgrade":         {have: have{own, running("", own)}},
		"own, without a token": {have: have{secret("drossel-keys", "")}, refusal: "has no admin-token"},
		"own, token elsewhere": {values: moved, have: have{secret("drossel-keys", ""), other}},
		"own, move":            {values: moved, have: have{own, other, running("", own)}, refusal: "into both"},
		"own, mistyped move":   {values: both, have: have{own, running("", own)}, refusal: "other/admin-token"},
		"own, prepared move":   {values: both, have: have{secret("drossel-keys", "new"), other, running("", own)}},
		"own, after a move":    {values: both, have: have{own, other, running(both)}},
		"own, omitted value":   {have: have{own, other, running(both)}, refusal: "Keep the former value"},
		"named, move":          {values: both, have: have{own, other, running(named)}},
		"generated":            {warning: contains},
		"generated, upgrade":   {have: have{generated, running("")}, warning: contains},
		"generated, reinstall": {have: have{generated}, warning: contains},
		"generated, replaced":  {have: have{own, running("")}, warning: contains},
		"generated, move":      {values: both, have: have{generated, other, nodes, running("")}, warning: earlier},
		"generated, move back": {have: have{generated, other, running(both)}, warning: contains},
		"taken out":            {have: have{takenOut, nodes, running("")}, warning: earlier},
		"taken out, one key":   {values: moved, have: have{takenOut, other, nodes, running(moved)}, warning: earlier},
		"taken out, upgrade":   {have: have{takenOut, nodes, running("", takenOut)}},
		"taken out, reinstall": {have: have{takenOut}},
		"taken out, not kept":  {have: have{unprotected, running("")}, warning: contains},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := render(t, tt.values, tt.have...)
			if tt.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), tt.refusal) {
					t.Errorf("error %v, want %q", err, tt.refusal)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got, want := r.Secret != nil, tt.warning == contains; got != want {
				t.Errorf("the manifest has the keys: %v, want %v", got, want)
			}
			_, warning, warns := strings.Cut(r.notes, "WARNING: ")
			if warns != (tt.warning != "") || !strings.HasPrefix(warning, tt.warning) {
				t.Errorf("the notes warn %q, want %q", warning, tt.warning)
			}
		})
	}
}
