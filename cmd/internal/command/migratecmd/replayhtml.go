package migratecmd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/atomicfile"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
	"github.com/drossel-dev/drossel/cmd/internal/replaypage"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

// maxCompared bounds the values of --compare, each of which needs a table of buckets in memory.
const maxCompared = 4

var factorPattern = regexp.MustCompile(`^\d{1,6}(\.\d{1,3})?x$`)

// replayPageFlags holds the flags of drossel replay for its HTML report.
type replayPageFlags struct {
	file     string
	compare  []string
	hideKeys bool
}

func (p *replayPageFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&p.file, "html", "",
		"also write a report with charts to `FILE`; - prints it instead of the text")
	flags.StringArrayVar(&p.compare, "compare", nil,
		"other `LIMITS` to compare in the HTML report: a factor such as 3x, a rate, or a policy file; up to four "+
			"times (default: 0.5x and 2x)")
	flags.BoolVar(&p.hideKeys, "hide-keys", false,
		"anonymize the keys in the HTML report, and omit their routes and user agents")
}

// preparePage finds mistakes in the flags before a long log is read, and returns the variants to compare.
func (f *replayFlags) preparePage(
	cmd *cobra.Command, logs []string, set *policy.Set, opt replay.Options,
) ([]replay.Variant, error) {
	switch p := &f.page; {
	case p.file == "" && (cli.Given(cmd, "html") || cli.Given(cmd, "compare") || cli.Given(cmd, "hide-keys")):
		return nil, errors.New("the HTML report needs a file: add --html report.html")
	case p.file == "":
		return nil, nil
	case p.file == "-" && f.asJSON:
		return nil, errors.New("--html - and --json both print to standard output: give --html a file")
	case len(p.compare) > maxCompared:
		return nil, fmt.Errorf("--compare is given %d times, want %d at most", len(p.compare), maxCompared)
	}
	if err := f.page.checkFile(slices.Concat(logs, f.page.compare, []string{f.policyFile})); err != nil {
		return nil, fmt.Errorf("--html %s: %w", f.page.file, err)
	}
	variants := []replay.Variant{{Name: "as given", Set: set, Policy: opt.Policy}}
	if len(f.page.compare) == 0 {
		return append(variants, defaultVariants(cmd, variants[0])...), nil
	}
	for _, text := range f.page.compare {
		v, err := f.variant(cmd, text, variants[0], opt.Key)
		if err != nil {
			return nil, fmt.Errorf("--compare %s: %w", text, err)
		}
		variants = append(variants, v)
	}
	return variants, nil
}

// defaultVariants returns the variants to compare without --compare. It omits an invalid variant
// with a warning, for example one in which two limits become equal.
func defaultVariants(cmd *cobra.Command, base replay.Variant) (all []replay.Variant) {
	add := func(v replay.Variant, err error) {
		if err != nil {
			fmt.Fprintf(cmd.ErrOrStderr(),
				"drossel: warning: the report omits %q; give --compare a policy file instead: %v\n", v.Name, err)
		} else if v.Set != nil {
			all = append(all, v)
		}
	}
	add(scaledVariant(base, "0.5"))
	add(scaledVariant(base, "2"))
	enforced, err := replay.Enforced(base.Set)
	add(replay.Variant{Name: "shadow limits enforced", Set: enforced, Policy: base.Policy}, err)
	return all
}

func scaledVariant(v replay.Variant, number string) (_ replay.Variant, err error) {
	factor, ok := new(big.Rat).SetString(number)
	if !ok || factor.Sign() <= 0 {
		return v, errors.New("want a factor above 0")
	}
	switch number {
	case "0.5":
		v.Name = "half the rate"
	case "2":
		v.Name = "twice the rate"
	default:
		v.Name = number + " times the rate"
	}
	v.Set, err = replay.Scaled(v.Set, factor)
	return v, err
}

// variant parses one value of --compare.
func (f *replayFlags) variant(
	cmd *cobra.Command, text string, base replay.Variant, key []string,
) (v replay.Variant, err error) {
	if factorPattern.MatchString(text) {
		return scaledVariant(base, strings.TrimSuffix(text, "x"))
	}
	if l, err := policy.ParseRate(text); err == nil {
		set, err := f.oneLimit(l, key, base.Set.Definition().Attributes)
		return replay.Variant{Name: policy.FormatRate(l), Set: set, Policy: "replay"}, err
	}
	if _, err := os.Stat(text); errors.Is(err, fs.ErrNotExist) {
		return v, errors.New("want a factor such as 1.5x, a rate such as 30/min, or an existing policy file")
	}
	v.Name = text
	if filepath.IsAbs(text) {
		v.Name = filepath.Base(text)
	}
	switch v.Set, err = cli.ReadPolicies(text); { // select the policy in the same way as for --policy
	case err != nil:
	case f.use != "" && f.use == base.Policy:
		v.Policy = f.use
		_, err = v.Set.Policy(f.use)
	case v.Set.Len() == 1 && !cli.Given(cmd, "key"):
		v.Policy = v.Set.Names()[0]
	}
	return v, err
}

// checkFile rejects a report file that cannot or should not be written: "--html access.log*" must
// not overwrite a log.
func (p *replayPageFlags) checkFile(inputs []string) error {
	if p.file == "-" {
		return nil
	}
	info, err := os.Stat(p.file)
	switch suffix := strings.ToLower(filepath.Ext(p.file)); {
	case errors.Is(err, fs.ErrNotExist):
		_, err = os.Stat(filepath.Dir(p.file))
		return err
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("not a regular file: name one, or - for standard output")
	case info.Size() > 0 && suffix != ".html" && suffix != ".htm":
		return errors.New("this file exists, and only one that ends in .html is replaced: choose another name")
	}
	for _, name := range inputs {
		if input, err := os.Stat(name); err == nil && os.SameFile(info, input) {
			return errors.New("the replay reads this file: choose another name")
		}
	}
	return nil
}

// write reads the log a second time, and writes the report once it is complete.
func (p *replayPageFlags) write(
	cmd *cobra.Command, log *weblog.Log, report *replay.Report, variants []replay.Variant, opt replay.Options,
) error {
	if report.Requests == 0 {
		return errors.New("no request was decided: check that the log has requests, and the attributes of the key")
	}
	if err := log.Rewind(); err != nil {
		return err
	}
	progress := output.NewProgress(os.Stderr)
	opt.Progress = func(done int64, _ time.Time) {
		progress.Show("compared %d of %d requests", done, report.Log.Entries)
	}
	study, err := replay.Examine(cmd.Context(), log, report, variants, opt)
	progress.End()
	if err != nil {
		return err
	}
	if p.file == "-" {
		return replaypage.Write(cmd.OutOrStdout(), study, p.hideKeys)
	}
	var page bytes.Buffer
	if err := replaypage.Write(&page, study, p.hideKeys); err != nil {
		return err
	}
	if err := p.save(page.Bytes()); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "The report is in %s.\n", p.file)
	return nil
}

// save creates or replaces the file. It never leaves a partial report behind.
func (p *replayPageFlags) save(page []byte) error {
	f, err := os.OpenFile(p.file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if errors.Is(err, fs.ErrExist) {
		return atomicfile.Replace(p.file, page)
	} else if err != nil {
		return err
	}
	_, err = f.Write(page)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(p.file))
	}
	return nil
}
