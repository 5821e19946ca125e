package meter

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"
)

// Sink receives events.
type Sink interface {
	// Send delivers up to MaxSend events, and returns those that the receiver will never take. After an error all are sent again. Send is not called
	// concurrently.
	Send(ctx context.Context, events []Event) ([]Refusal, error)
}

// Refusal is an event that a receiver does not take.
type Refusal struct {
	Event  Event
	Reason string
}

// MaxSend is the largest number of events that a Sink is given at once.
const MaxSend = 100

const (
	sendTimeout          = 30 * time.Second
	firstRetry, maxRetry = time.Second, time.Minute
	// After these times some receivers have forgotten the ID of an event, and soon refuse it.
	idsForgotten, tooOld = 24 * time.Hour, 34 * 24 * time.Hour
	// stopGrace is how long Close waits for the answer of the sink, so that the events need not be sent again.
	stopGrace = 2 * time.Second
)

// sendForever delivers what is spooled until ctx ends.
func (m *Meter) sendForever(ctx context.Context) {
	retry := firstRetry
	for {
		soon, again := m.sendSoon, (<-chan time.Time)(nil)
		before := m.delivered.Load()
		err := m.deliver(ctx)
		if err == nil || m.delivered.Load() != before {
			retry = firstRetry
		}
		if err != nil && ctx.Err() == nil {
			m.failedSend(err)
			soon, again, retry = nil, time.After(retry), min(2*retry, maxRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-soon:
		case <-again:
		}
	}
}

func (m *Meter) failedSend(err error) {
	m.sendFailures.Add(1)
	message := "usage events can't be delivered. They wait on disk. Check the sink"
	age := m.spool.age()
	switch {
	case age >= tooOld:
		message = "usage events have waited for 34 days, and Stripe refuses them after 35. Mend the sink today"
	case age >= idsForgotten:
		message = "usage events have waited for 24 hours. A receiver that has forgotten their IDs may count some twice. Mend the sink, and compare the totals"
	}
	m.alarms.raise(message, "oldest", age.Round(time.Second), "error", err)
}

// deliver sends all that is in the spool.
func (m *Meter) deliver(ctx context.Context) error {
	// The name sorts after those of intervals. Usually there is no such file.
	os.Rename(m.spool.path(resendName), m.spool.path(spooled{name: fmt.Sprint("resend-", time.Now().UnixNano())}.file()))
	files, err := m.spool.list()
	if err != nil || len(files) == 0 {
		return err
	}
	defer m.spool.list()
	for _, f := range files {
		if _, err := os.Stat(m.spool.path(f.name + journalEnding)); err == nil { // after a crash it would make the events again
			continue
		}
		syncDir(m.cfg.Dir)
		if err := m.deliverFile(ctx, f); err != nil {
			return err
		}
	}
	m.spool.oldest.Store(0)
	return nil
}

// deliverFile sends the events of a file, notes its progress in the name of the file, and removes it.
func (m *Meter) deliverFile(ctx context.Context, f spooled) error {
	for ctx.Err() == nil {
		path := m.spool.path(f.file())
		events, size, damaged, err := readEvents(path, f.sent)
		switch {
		case err != nil:
			return err
		case size == 0:
			return os.Remove(path)
		case len(events) > 0:
			if err := m.send(ctx, events); err != nil {
				return err
			}
		}
		m.keepDamaged(path, damaged)
		f.sent += size
		if err := os.Rename(path, m.spool.path(f.file())); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// readEvents returns the next events of a file, and how many bytes they take.
func readEvents(path string, from int64) (events []Event, size int64, damaged int, err error) {
	for line, err := range lines(path, from) {
		if err != nil {
			return nil, 0, 0, err
		}
		size += int64(len(line))
		text, ok := checked(line)
		if !ok { // a file that a person has put here has no checksums
			text = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\ufeff")))
		}
		if e, err := ParseEvent(text); err == nil {
			events = append(events, e)
		} else if len(text) > 0 {
			damaged++
		}
		if len(events) == MaxSend {
			break
		}
	}
	return events, size, damaged, nil
}

// send gives events to the sink, and keeps those that it refuses.
func (m *Meter) send(ctx context.Context, events []Event) error {
	m.spool.oldest.Store(events[0].Time.Unix())
	sending, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })()
	refusals, err := m.cfg.Sink.Send(sending, events)
	if err != nil {
		return err
	}
	if len(refusals) > 0 {
		refused := make([]Event, len(refusals))
		for i, r := range refusals {
			refused[i] = r.Event
		}
		if err := appendEvents(m.spool.path(refusedName), refused); err != nil {
			return err
		}
		m.alarms.raise("the sink refuses some usage events. They are kept in a file: mend the cause, then rename the file to "+resendName,
			"file", m.spool.path(refusedName), "id", refused[0].ID, "reason", refusals[0].Reason)
	}
	m.refused.Add(uint64(len(refusals)))
	m.delivered.Add(uint64(len(events) - len(refusals)))
	return nil
}
