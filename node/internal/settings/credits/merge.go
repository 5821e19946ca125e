package credits

import "slices"

// Merge returns the stored text of a key after that of one of its former spellings has moved to it. The
// newer override wins, and the top-ups add up. Merging the same text again changes nothing, because its
// latest payments are then known.
func Merge(stored, former string, formerIsNewer bool) string {
	override, account := Cut(stored)
	formerOverride, formerAccount := Cut(former)
	if override == "" || (formerIsNewer && formerOverride != "") {
		override = formerOverride
	}
	if account == "" && formerAccount == "" {
		return override
	}
	a, more := Load(stored), Load(former)
	latest := more.receipts[max(len(more.receipts)-minReceipts, 0):]
	if slices.ContainsFunc(latest, func(receipt item) bool { return !slices.Contains(a.receipts, receipt) }) {
		a.receipts = slices.Concat(a.receipts, more.receipts)
		for _, sum := range more.sums {
			if i := index(a.sums, sum.name); i >= 0 {
				a.sums[i].amount += sum.amount
			} else {
				a.sums = append(a.sums, sum)
			}
		}
	}
	return a.Join(override, FormatOf(stored, formerAccount != "")) // top-ups move only in a finalized cluster
}
