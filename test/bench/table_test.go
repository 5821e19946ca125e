package bench

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"
)

var tableFile = flag.String("table", "", "write what was measured into this Markdown file")

// tableRows are written by benchmarks, one after the other.
var tableRows []string

// record adds a row of one figure for each round. unit says what both columns are, and more whether more of it is better.
func record(work, other, unit string, more bool, ours, theirs []float64) (ratios []float64) {
	for i := range ours {
		if ratios = append(ratios, theirs[i]/ours[i]); more {
			ratios[i] = ours[i] / theirs[i]
		}
	}
	addRow(work, figure(median(ours))+unit, other+": "+figure(median(theirs))+unit, median(ratios), ratios)
	return ratios
}

func addRow(work, ours, theirs string, factor float64, ratios []float64) {
	tableRows = append(tableRows, fmt.Sprintf("| %s | %s | %s | **%s** | %s to %s | %d |", work, ours, theirs,
		figure(factor), figure(quantile(ratios, 0.25)), figure(quantile(ratios, 0.75)), len(ratios)))
}

// figure has three digits.
func figure(x float64) string {
	switch {
	case x >= 999_500:
		return fmt.Sprintf("%.3gM", x/1e6)
	case x >= 9995:
		return fmt.Sprintf("%.3gk", x/1e3)
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x < 10:
		return fmt.Sprintf("%.2f", x)
	}
	return fmt.Sprintf("%.1f", x)
}

func writeTable() error {
	if *tableFile == "" {
		return nil
	}
	output := func(program string, args ...string) string {
		out, _ := exec.Command(program, args...).Output() // what is not known stays empty
		return strings.TrimSpace(string(out))
	}
	find := func(pattern, text string) string {
		return append(regexp.MustCompile(pattern).FindStringSubmatch(text), "", "unknown")[1]
	}
	var b strings.Builder
	b.WriteString("# Drossel compared with other systems\n\n`test/bench/table` writes this page. [README.md](README.md) explains each row. The systems alternate, and callers and\n" +
		"servers share the cores. Figures are medians of the rounds, unless marked. A factor above 1 means that Drossel is better.\n\n" +
		"| work | Drossel | compared with | factor | quartiles | rounds |\n|---|---|---|---|---|---|\n")
	fmt.Fprintf(&b, "%s\n\nMeasured on %s with %d cores of %s, %s, %s and Redis %s.\n\n", strings.Join(tableRows, "\n"), time.Now().Format(time.DateOnly),
		runtime.NumCPU(), find(`model name\s*: (.*)`, output("cat", "/proc/cpuinfo")), find(`^(\w+ \d+\.\d+)`, output("uname", "-sr")), runtime.Version(),
		find(`v=(\S+)`, output("redis-server", "--version")))
	for _, m := range [][2]string{
		{".", "golang.org/x/time"}, {".", "github.com/sethvargo/go-limiter"}, {".", "github.com/throttled/throttled/v2"}, {".", "github.com/ulule/limiter/v3"},
		{".", "github.com/go-chi/httprate"}, {".", "google.golang.org/grpc"}, {"gubernator", "github.com/gubernator-io/gubernator/v2"}, {"ratelimit", "github.com/envoyproxy/ratelimit"},
	} {
		fmt.Fprintf(&b, "- `%s`\n", output("go", "list", "-C", m[0], "-m", m[1]))
	}
	return os.WriteFile(*tableFile, []byte(b.String()), 0o644)
}
