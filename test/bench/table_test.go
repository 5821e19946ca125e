package bench

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

var tableFile = flag.String("table", "", "write what was measured into this Markdown file, and keep its rows of other benchmarks")

const tableHead = "# Drossel compared with other systems\n\n" +
	"Each multiple is Drossel's cost divided by the other system's. **Below 1, Drossel is cheaper.** For a throughput, the cost is the\n" +
	"time of one check. The systems alternate, and callers and servers share the cores. Figures are medians of the rounds, unless marked.\n" +
	"The columns p50, p99 and memory are multiples too. For the small services, they compare the added latency and the anonymous memory.\n" +
	"`test/bench/table` writes this page, and [README.md](README.md) explains each benchmark.\n\n" +
	"| work | Drossel | compared with | multiple | quartiles | p50 | p99 | memory | rounds | date | benchmark |\n|---|---|---|---|---|---|---|---|---|---|---|\n"

// A column holds a further multiple of a row.
type column int

const (
	p50Column column = iota
	p99Column
	memoryColumn
)

// A tableRow has the cells of a row.
type tableRow struct {
	before, after []string
	columns       [memoryColumn + 1]string
	hasFailed     func() bool // its benchmark, also after it has added the row
}

func (r *tableRow) String() string {
	return "| " + strings.Join(slices.Concat(r.before, r.columns[:], r.after), " | ") + " |"
}

// tableRows are written by benchmarks, one after the other.
var tableRows []*tableRow

// recordColumn is record for a column of the latest row.
func recordColumn(c column, ours, theirs []float64) (multiple float64) {
	multiple = median(divide(ours, theirs))
	tableRows[len(tableRows)-1].columns[c] = figure(multiple)
	return multiple
}

// record adds a row of one cost for each round, and returns the median of ours divided by theirs.
func record(b *testing.B, work, other, unit string, ours, theirs []float64) (multiple float64) {
	ratios := divide(ours, theirs)
	addRow(b, work, figure(median(ours))+unit, other+": "+figure(median(theirs))+unit, median(ratios), ratios)
	return median(ratios)
}

// recordRates is record for checks a second, whose inverse is the cost.
func recordRates(b *testing.B, work, other string, ours, theirs []float64) (multiple float64) {
	ratios := divide(theirs, ours)
	addRow(b, work, figure(median(ours))+"/s", other+": "+figure(median(theirs))+"/s", median(ratios), ratios)
	return median(ratios)
}

func divide(dividends, divisors []float64) (ratios []float64) {
	for i := range dividends {
		ratios = append(ratios, dividends[i]/divisors[i])
	}
	return ratios
}

func addRow(b *testing.B, work, ours, theirs string, multiple float64, ratios []float64) {
	quartiles := figure(quantile(ratios, 0.25)) + " to " + figure(quantile(ratios, 0.75))
	benchmark := "`" + strings.TrimPrefix(b.Name(), "Benchmark") + "`"
	tableRows = append(tableRows, &tableRow{
		before:    []string{work, ours, theirs, "**" + figure(multiple) + "**", quartiles},
		after:     []string{fmt.Sprint(len(ratios)), time.Now().Format(time.DateOnly), benchmark},
		hasFailed: b.Failed,
	})
}

// figure has three digits, or two significant ones below 1.
func figure(x float64) string {
	switch {
	case x >= 999_500:
		return fmt.Sprintf("%.3gM", x/1e6)
	case x >= 9995:
		return fmt.Sprintf("%.3gk", x/1e3)
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	case x > 0 && x < 0.1:
		return fmt.Sprintf("%#.2g", x)
	}
	return fmt.Sprintf("%.2f", x)
}

// benchmarkOf returns the last column of a row.
func benchmarkOf(row string) string { return row[strings.LastIndex(row, " | "):] }

// mergeRows returns the rows of a page, with those of each measured benchmark replaced. New benchmarks come last.
func mergeRows(page string, measured []string) (rows []string) {
	fresh := make(map[string][]string)
	for _, row := range measured {
		fresh[benchmarkOf(row)] = append(fresh[benchmarkOf(row)], row)
	}
	old := regexp.MustCompile("(?m)^\\|.*` \\|$").FindAllString(page, -1)
	for _, row := range slices.Concat(old, measured) {
		replacement, isMeasured := fresh[benchmarkOf(row)]
		if !isMeasured {
			rows = append(rows, row)
			continue
		}
		rows = append(rows, replacement...)
		fresh[benchmarkOf(row)] = nil
	}
	return rows
}

func TestMergeRows(t *testing.T) {
	page := tableHead + "| a | 1 | `A` |\n| more | 1 | `A` |\n| b | 1 | `B` |\n| more | 1 | `B` |\n\n- `module v1`\n"
	got := mergeRows(page, []string{"| c | 2 | `C` |", "| a | 2 | `A` |"})
	want := []string{"| a | 2 | `A` |", "| b | 1 | `B` |", "| more | 1 | `B` |", "| c | 2 | `C` |"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func outputOf(program string, args ...string) string {
	out, _ := exec.Command(program, args...).Output() // what is not known stays empty
	return strings.TrimSpace(string(out))
}

func describeMachine() string {
	find := func(pattern, text string) string {
		return append(regexp.MustCompile(pattern).FindStringSubmatch(text), "", "unknown")[1]
	}
	return fmt.Sprintf("Release %s, measured with %d cores of %s, %s, %s and Redis %s.",
		find(`This is version ([\d.]+\d)`, outputOf("cat", "../../README.md")), runtime.NumCPU(),
		find(`model name\s*: (.*)`, outputOf("cat", "/proc/cpuinfo")), find(`^(\w+ \d+\.\d+)`, outputOf("uname", "-sr")),
		runtime.Version(), find(`v=(\S+)`, outputOf("redis-server", "--version")))
}

// writeTable updates the file of -table with the rows of the benchmarks that have passed. It drops rows from another
// machine or release, because the page names only one.
func writeTable() error {
	if *tableFile == "" {
		return nil
	}
	page, err := os.ReadFile(*tableFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	machine := describeMachine()
	if !strings.Contains(string(page), machine) {
		page = nil
	}
	var measured []string
	for _, row := range tableRows {
		if !row.hasFailed() {
			measured = append(measured, row.String())
		}
	}
	if len(measured) == 0 {
		return nil
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s\n\n%s\n\n", tableHead, strings.Join(mergeRows(string(page), measured), "\n"), machine)
	for _, m := range [][2]string{
		{".", "golang.org/x/time"}, {".", "github.com/sethvargo/go-limiter"}, {".", "github.com/throttled/throttled/v2"},
		{".", "github.com/ulule/limiter/v3"}, {".", "github.com/go-chi/httprate"}, {".", "github.com/go-redis/redis_rate/v10"},
		{".", "google.golang.org/grpc"}, {"gubernator", "github.com/gubernator-io/gubernator/v2"},
		{"ratelimit", "github.com/envoyproxy/ratelimit"},
	} {
		fmt.Fprintf(&b, "- `%s`\n", outputOf("go", "list", "-C", m[0], "-m", m[1]))
	}
	b.WriteString("- the versions in [apps/package.json](apps/package.json) and [apps/requirements.txt](apps/requirements.txt)\n")
	return os.WriteFile(*tableFile, []byte(b.String()), 0o644)
}
