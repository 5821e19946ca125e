package store

import "time"

// batchDates notices that the wall clock was set back. Recovery orders batches by their dates, so those from
// before the step would override later ones until a compaction has replaced them.
type batchDates struct {
	newest     time.Time // without a monotonic reading
	misordered bool
}

func (d *batchDates) add(date time.Time) {
	if date.After(d.newest) {
		d.newest = date.Round(0)
	}
}

// beginWrite notes whether a stored batch is dated after those that are written now.
func (d *batchDates) beginWrite() {
	d.misordered = d.misordered || d.newest.After(time.Now())
}
