package meter

import "slices"

// Volume is the usage of all subjects of a policy in one unit, without refunds. It is for monitoring, and not exact enough for a bill.
type Volume struct {
	Policy, Unit string
	Amount       float64 // of money: in the currency
}

// addVolumes counts an interval that has become events.
func (m *Meter) addVolumes(iv *interval) {
	sums := make(map[measure]float64)
	for _, c := range iv.cells {
		if c.Refunds == 0 {
			sums[c.measure()] += float64(c.Amount)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for of, sum := range sums {
		if of.Money {
			sum /= 1e9
		}
		if i := slices.IndexFunc(m.volumes, func(t Volume) bool { return t.Policy == of.Policy && t.Unit == of.Unit }); i >= 0 {
			m.volumes[i].Amount += sum
		} else {
			m.volumes = append(m.volumes, Volume{of.Policy, of.Unit, sum})
		}
	}
}
