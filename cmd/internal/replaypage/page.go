package replaypage

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/replay"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

//go:embed page.html charts.html page.css
var files embed.FS

// page is what the template reads.
type page struct {
	Report           *replay.Report
	Source, By       string
	Hidden           bool
	Given            outcomeRow
	Outcomes         []outcomeRow // Given first
	Admitted, Denied plot
	Peak             int64 // denials in the slot that has most
	PeakAt           time.Time
	Shares           []bar
	Near             int64 // keys that used 80 % or more, and were never denied
	Limits           []limitRow
	MoreLimits       int64
	Keys             []keyRow

	study   *replay.Study
	numbers map[string]int // of hidden keys
}

// Write writes the page of a study in which at least one request was decided. hideKeys numbers the keys, because a hash of an
// address is easily reversed, and leaves out routes and user agents, which may name a customer too. Keys that have a query
// string or a referer are always hidden.
func Write(w io.Writer, s *replay.Study, hideKeys bool) error {
	t, err := template.New("page.html").Funcs(template.FuncMap{
		"number": number, "counted": counted, "percent": percent, "length": length, "instant": instant, "period": period,
	}).ParseFS(files, "*")
	if err != nil {
		return err
	}
	return t.Execute(w, newPage(s, hideKeys || slices.ContainsFunc(s.Report.By, mayHoldToken)))
}

func mayHoldToken(part string) bool {
	return strings.Contains(part, "query") || strings.Contains(part, "referer")
}

func newPage(s *replay.Study, hidden bool) *page {
	t := s.Outcomes[0].Timeline
	most, slot := peak(t, denied)
	p := &page{
		Report: s.Report, Source: source(s.Report.Log.Files), By: strings.Join(s.Report.By, " and "), Hidden: hidden,
		Admitted: admittedPlot(t), Denied: deniedPlot(t, 0), Peak: most, PeakAt: slotStart(t, slot), Shares: shareBars(s.Shares),
		study: s, numbers: map[string]int{},
	}
	p.addKeys() // first, so that hidden keys are numbered by their rank
	p.addOutcomes()
	p.addLimits()
	p.Given = p.Outcomes[0]
	p.Near = s.Shares[8] + s.Shares[9] + s.Shares[10] - p.Given.Keys
	return p
}

func source(files []weblog.FileSummary) string {
	name := weblog.Printable(filepath.Base(files[0].Name), 80)
	if len(files) > 1 {
		name += " and " + counted(int64(len(files)-1), "more file")
	}
	return name
}

// keyName is the only way by which a key gets onto the page.
func (p *page) keyName(key string) string {
	switch {
	case p.By == "":
		return "the key that all share"
	case !p.Hidden:
		return weblog.Printable(key, 160)
	case p.numbers[key] == 0:
		p.numbers[key] = len(p.numbers) + 1
	}
	return fmt.Sprint("key ", p.numbers[key])
}
