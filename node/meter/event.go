package meter

import (
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Event is a CloudEvent of version 1.0. It has no extension attributes, which OpenMeter would refuse.
type Event struct {
	SpecVersion string `json:"specversion"`
	// ID is WINDOW.SERIES.STREAM.BATCH.INDEX, at most 100 characters, and unique among all nodes.
	ID     string `json:"id"`
	Source string `json:"source"`
	// Type is POLICY_UNIT, or GapType.
	Type string `json:"type"`
	// Subject is the customer.
	Subject string `json:"subject"`
	// Time is the start of the interval, or the time of a single request.
	Time            time.Time `json:"time"`
	DataContentType string    `json:"datacontenttype"`
	Data            Data      `json:"data"`

	// JSON is the event as it was made. A sink that sends CloudEvents sends these bytes.
	JSON []byte `json:"-"`
}

// GapType is the type of events that report lost usage.
const GapType = "drossel.gap"

// Data is what an event says.
type Data struct {
	// Value is the amount, an exact decimal. It is negative in a correction. A gap has AtMost in its place.
	Value  string `json:"value,omitempty"`
	AtMost string `json:"at_most,omitempty"`

	Policy    string `json:"policy"`
	Unit      string `json:"unit"`
	Tier      string `json:"tier,omitempty"`
	Model     string `json:"model,omitempty"`
	Estimated bool   `json:"estimated,omitempty"`
	Overage   bool   `json:"overage,omitempty"`
	Request   string `json:"request_id,omitempty"`
	// Corrects is WINDOW.SERIES of the events that a refund corrects. Each node that was asked in that interval has one.
	Corrects string `json:"corrects,omitempty"`
	// Until is the end of the interval. An event of a single request has none.
	Until time.Time `json:"until,omitzero"`
	// BatchSize is how many events were made together with this one.
	BatchSize int `json:"batch_size"`
}

// source is the source of all events. The stream in their IDs tells processes apart.
const source = "drossel"

// events yields the events of an interval that has ended, as JSON.
func (iv *interval) events() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		index := 0
		emit := func(s *Series, e Event) bool {
			index++
			e.SpecVersion, e.Source, e.DataContentType, e.Subject = "1.0", source, "application/json", s.Subject
			e.ID = fmt.Sprintf("%s.%s.%d.%d", s.nameAt(iv.Window), iv.Stream, iv.Batch, index)
			e.Data.Policy, e.Data.Unit, e.Data.BatchSize = s.Policy, s.Unit, iv.size()
			if e.Time.IsZero() {
				e.Time, e.Data.Until = iv.Start, iv.end
			}
			text, _ := json.Marshal(e) // it has only texts, numbers and times of today
			return yield(text)
		}
		for _, c := range iv.cells {
			d := Data{Value: Decimal(c.Amount, c.Money), Tier: c.Tier, Model: c.Model, Estimated: c.Estimated, Overage: c.Overage, Request: c.Request}
			if c.Refunds != 0 {
				d.Value, d.Corrects = "-"+d.Value, c.nameAt(c.Refunds)
			}
			if !emit(&c.Series, Event{Type: c.Policy + "_" + c.Unit, Time: c.At, Data: d}) {
				return
			}
		}
		for of, most := range iv.lost {
			if !emit(&Series{Policy: of.Policy, Subject: source, Unit: of.Unit}, Event{Type: GapType, Data: Data{AtMost: Decimal(most, of.Money)}}) {
				return
			}
		}
	}
}

// nameAt returns what the IDs of a series in one interval begin with, at all nodes.
func (s *Series) nameAt(window int64) string {
	return fmt.Sprintf("%d.%016x", window, xxhash.Sum64String(strings.Join([]string{s.Policy, s.Subject, s.Tier, s.Model, s.Unit}, "\xff")))
}

// Decimal writes an amount that is not negative. Money is counted in billionths, and always has nine digits after the point.
func Decimal(amount int64, money bool) string {
	if !money {
		return strconv.FormatInt(amount, 10)
	}
	return fmt.Sprintf("%d.%09d", amount/1e9, amount%1e9)
}

// ParseEvent reads an event, and keeps the text as its JSON.
func ParseEvent(text []byte) (e Event, err error) {
	if err := json.Unmarshal(text, &e); err != nil {
		return e, fmt.Errorf("no usage event: %w", err)
	}
	if e.JSON = text; e.ID == "" || e.Subject == "" || e.Data.Value+e.Data.AtMost == "" {
		return e, fmt.Errorf("no usage event: want id, subject and data.value")
	}
	return e, nil
}
