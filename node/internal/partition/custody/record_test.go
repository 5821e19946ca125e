package custody

import "testing"

func TestOwnDiskIsRecognizedAfterWrongClock(t *testing.T) {
	const now = 5000
	for name, rec := range map[string]record{
		"started in the past":   {Created: 1000, Written: 10},
		"created in the future": {Created: 9000, Written: 1000},
	} {
		rec.Node, rec.Members = "n1", []string{"n1"}
		rec = rec.restarted(now)
		e := evidence{reports: map[string]*report{"n1": {HasDisk: true, Past: rec, Current: rec}}, now: now}
		m := mark{interrupted: true, disks: map[string]disk{}}
		e.update(&m, 0)
		if m = e.markRead(m, rec.Members); len(m.nodes(read)) != 1 || rec.Written > now {
			t.Errorf("%s: the mark is %+v, and the record %+v", name, m, rec)
		}
	}
}
