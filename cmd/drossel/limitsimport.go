package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/sheet"
)

const (
	// importBatch is how many keys are sent at once, and importers how many batches are under way.
	importBatch = 1000
	importers   = 4
	// importErrors is how many lines that were refused are shown, and of a dry run how many that would change something.
	importErrors = 20
)

func limitsImportCommand() *cobra.Command {
	var im importer
	var addr string
	cmd := &cobra.Command{
		Use:   "import FILE.csv",
		Short: "Import overrides from a CSV file",
		Long: `A header row near the top names the columns, in any case:

  policy        the policy, unless --policy is given
  key           the key; key2, key3 and so on are its further parts
  tier          a tier of the policy
  rate, burst   a rate limit
  quota         a calendar quota
  name          the name of that limit, if the policy has several
  limits        several limits, in policy syntax
  unlimited     true exempts the key from all limits
  remove        true removes the key's override

Each line sets one of tier, rate, quota, limits, unlimited and remove. It acts like
drossel override set, so the key keeps its other limits unless you use --only. Other
columns, empty rows and spaces around values are ignored.

The file may use commas, semicolons or tabs, in UTF-8 or UTF-16; - reads stdin. Rejected
lines are reported and the others are imported. If two lines give a key different
limits, both are rejected. Importing is idempotent.

Exit codes: 0 all lines imported, 1 a line was rejected, 2 no node answered.`,
		Example: `  drossel override import customers.csv --policy api --dry-run
  drossel override import customers.csv --policy api`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			im.client, im.name = client{addr}, args[0]
			in, err := again(cmd.InOrStdin(), args[0])
			if err != nil {
				return cli.Unknown(err)
			}
			defer in.Close()
			err = im.run(cmd.Context(), in)
			if wantsJSON(cmd) {
				im.report(io.Discard, cmd.ErrOrStderr())
				err = errors.Join(err, printJSON(cmd.OutOrStdout(), im.counts()))
			} else {
				im.report(cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			if err == nil && im.refused > 0 {
				err = fmt.Errorf("%s refused", counted(im.refused, "line was", "lines were"))
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&im.policy, "policy", "", "`NAME` of the policy for all lines")
	flags.BoolVar(&im.only, "only", false, "also remove each key's limits that its line does not name")
	flags.BoolVar(&im.dryRun, "dry-run", false, "only print what would change")
	addChangeFlags(cmd, &addr)
	return cmd
}

// again opens a file that can be read twice. What can't, such as the standard input, is kept in memory.
func again(stdin io.Reader, name string) (io.ReadSeekCloser, error) {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, nil
		}
		defer f.Close()
		stdin = f
	}
	text, err := io.ReadAll(stdin)
	return inMemory{bytes.NewReader(text)}, err
}

type inMemory struct{ *bytes.Reader }

func (inMemory) Close() error { return nil }

// importer sets the lines of one file.
type importer struct {
	client       client
	nameOf       limitNamer
	name, policy string
	only, dryRun bool
	ignored      []string         // names of columns
	seen         map[keySum]first // all keys of the file
	seed         [2]maphash.Seed
	composed     lineNote // keys that were written with accents of their own
	repeated     lineNote // lines that say the same as one before

	mu                   sync.Mutex // guards:
	set, refused, unsafe int
	fresh, changed, same int // of a dry run
	errors, changes      []lineError
	dropped              map[string]int // keys that limits of their policy do not apply to any more, by these limits
	failure              error
}

// keySum is a hash of a key, and first where the file has that first.
type keySum [2]uint64

type first struct {
	line  int
	says  uint64 // a hash of the limits
	other int    // the line of another that says something else
}

func (im *importer) sums(l *importLine) (key keySum, says uint64) {
	text := fmt.Sprintf("%q %q", l.Policy, l.Parts)
	return keySum{maphash.String(im.seed[0], text), maphash.String(im.seed[1], text)}, maphash.Bytes(im.seed[0], l.Limits)
}

// run reads the file twice, so that a key is not set before it is known that no other line contradicts. The error is of the file, or of the
// node.
func (im *importer) run(ctx context.Context, in io.ReadSeeker) error {
	im.seen, im.seed = make(map[keySum]first), [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	im.dropped, im.nameOf = make(map[string]int), im.client.limitNamer(ctx)
	err := im.each(in, func(l importLine, err error) error {
		if err != nil {
			return nil // it is told the next time
		}
		key, says := im.sums(&l)
		if was, known := im.seen[key]; !known {
			im.seen[key] = first{line: l.line, says: says}
		} else if was.says != says && was.other == 0 {
			was.other = l.line
			im.seen[key] = was
		}
		return nil
	})
	if err == nil {
		_, err = in.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	return im.sendAll(ctx, in)
}

// each calls do with all lines of the file, and those that are wrong with the error.
func (im *importer) each(in io.Reader, do func(l importLine, err error) error) error {
	raw := bufio.NewReader(in)
	begins, _ := raw.Peek(4) // what can't be read will be tried again
	if string(begins) == "PK\x03\x04" {
		return fmt.Errorf("%s: this is a spreadsheet workbook: save it as CSV UTF-8", im.name)
	}
	table, err := sheet.Open(raw, isColumn)
	if errors.Is(err, sheet.ErrNoColumns) {
		return fmt.Errorf("%s: %w: want a header row with some of %s", im.name, err, strings.Join(importColumns, ", "))
	}
	if err != nil {
		return cli.Unknown(fmt.Errorf("%s: %w", im.name, err))
	}
	f, err := newImportFile(table.Columns, im.policy, im.only)
	if err != nil {
		return fmt.Errorf("%s:%d: %w", im.name, table.Line, err)
	}
	im.ignored = f.ignored
	for {
		row, err := table.Next()
		var l importLine
		bad, isRow := errors.AsType[*sheet.RowError](err)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case isRow:
			l.line, err = bad.Line, bad.Err
		case err != nil:
			return cli.Unknown(fmt.Errorf("%s: %w", im.name, err))
		default:
			l, err = f.read(row, im.nameOf)
		}
		if failure, ok := errors.AsType[namingError](err); ok {
			return failure.error
		}
		if err := do(l, err); err != nil {
			return err
		}
	}
}

// sendAll sends the lines in batches.
func (im *importer) sendAll(ctx context.Context, in io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	batches := make(chan []importLine)
	var sending sync.WaitGroup
	for range importers {
		sending.Go(func() {
			for batch := range batches {
				if err := im.send(ctx, batch); err != nil {
					im.fail(err)
					cancel()
				}
			}
		})
	}
	var batch []importLine
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		select {
		case batches <- batch:
			batch = nil
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	err := im.each(in, func(l importLine, err error) error {
		if err == nil {
			err = im.contradicts(&l)
		}
		if err != nil {
			im.refuse(l.line, err.Error())
			return nil
		}
		if key, _ := im.sums(&l); im.seen[key].line != l.line {
			im.repeated.add(l.line)
			return nil
		}
		if l.composed {
			im.composed.add(l.line)
		}
		if batch = append(batch, l); len(batch) == importBatch {
			return flush()
		}
		return nil
	})
	if err == nil {
		err = flush()
	}
	close(batches)
	sending.Wait()
	im.mu.Lock()
	defer im.mu.Unlock()
	return cmp.Or(im.failure, err)
}

// contradicts says which other line has the same key with other limits.
func (im *importer) contradicts(l *importLine) error {
	key, _ := im.sums(l)
	is := im.seen[key]
	if is.other == 0 {
		return nil
	}
	other := is.line
	if other == l.line {
		other = is.other
	}
	return fmt.Errorf("line %d has the same key with different limits: remove one line, or put both in the column limits", other)
}

// importResult is what a node says of one line: keyStored, or of a dry run what would change.
type importResult struct {
	keyStored
	Was, Limits json.RawMessage
}

// send sets some lines at the node, or asks what they would change.
func (im *importer) send(ctx context.Context, batch []importLine) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var out struct{ Results []importResult }
	in := struct {
		Keys   []importLine `json:"keys"`
		DryRun bool         `json:"dry_run,omitempty"`
	}{batch, im.dryRun}
	if err := im.client.ask(ctx, http.MethodPost, "/v1/limits", in, &out); err != nil {
		return ofOlderNode(err)
	}
	if len(out.Results) != len(batch) {
		return cli.Unknown(fmt.Errorf("%s returned results for %d of %d keys", im.client.addr, len(out.Results), len(batch)))
	}
	var again []importLine
	for i := range out.Results {
		r, l := &out.Results[i], batch[i]
		if r.Error == nil {
			im.note(l.line, r)
			continue
		}
		err := ofOlderNode(errors.New(r.Error.Message))
		if _, older := errors.AsType[*olderNodeError](err); older {
			if l.Limits, err = im.client.withoutKeeping(ctx, l.Policy, l.Limits, err); err == nil {
				again = append(again, l)
				continue
			}
			return cli.Unknown(fmt.Errorf("%s:%d: %w", im.name, l.line, err))
		}
		if r.Error.Code == "unavailable" {
			return cli.Unknown(fmt.Errorf("%s:%d: %s", im.name, l.line, r.Error.Message))
		}
		im.refuse(l.line, r.Error.Message)
	}
	if len(again) > 0 {
		return im.send(ctx, again)
	}
	return nil
}
