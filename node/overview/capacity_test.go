package overview

import (
	"strings"
	"testing"
)

func TestHealthReportsCapacity(t *testing.T) {
	for want, c := range map[string]Capacity{
		"All 3 nodes are healthy":  {TableBound: 90, FailoverBytes: 90, DiskFree: 1 << 30, DiskSize: 1 << 40},
		"disk is full at b":        {DiskSize: 1 << 30},
		"disk is nearly full at b": {DiskFree: 100 << 20, DiskSize: 1 << 30},
		"disk fail at b":           {WritesFail: true},
		"spool is full at b":       {UsageFull: true},
		"incomplete at b":          {ReplicasBehind: 1},
		"Replicas are incomplete":  {ReplicasTruncated: 1},
		"b could not absorb":       {TableBound: 90, FailoverBytes: 91},
	} {
		var o Overview
		for _, name := range []string{"a", "b", "c"} {
			o.Nodes = append(o.Nodes, Node{Name: name, State: "active", Listed: true})
		}
		o.Nodes[1].Capacity = c
		healthy := strings.Contains(want, "healthy")
		if a := o.health(); !strings.Contains(a.Headline, want) || a.Alarm == healthy {
			t.Errorf("got %+v, want %q", a, want)
		}
		o.Nodes[2].State = "lost"
		if a := o.health(); !healthy && !strings.Contains(a.Detail, want) {
			t.Errorf("with a lost node: got %+v, want %q in its detail", a, want)
		}
	}
}
