package monitorcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
)

// Top returns the command "drossel top".
func Top() *cobra.Command {
	var addr string
	var once bool
	var s topScreen
	cmd := &cobra.Command{
		Use:   "top [POLICY]",
		Short: "Watch limits, denied keys and cluster health",
		Long: `Shows the same figures as the dashboard at /ui, for the whole cluster, refreshed every
second. The bottom line lists the keyboard shortcuts. Without a terminal, it prints the
figures once.

  KEYS BY USE   histogram of a limit's keys, from 0 to 100 % used
  OVER 80 %     keys that have used 80 % or more, including the exhausted ones
  EXHAUSTED     keys that have nothing left
  SINCE         when the key's denials began
  ERRORS        checks that ended in an error, in five minutes
  FALLBACKS     checks that a fallback decided, in five minutes
  FAILED CALLS  reservations whose call failed upstream, in five minutes
  HOT KEY       keys whose owners decide the most checks for other nodes`,
		Example: `  drossel top
  drossel top api --once`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.policy = strings.Join(args, "")
			o, err := fetchOverview(cmd.Context(), remote.Client{Addr: addr}, s.topQuestion)
			if err != nil {
				return err
			}
			switch s.show(o); {
			case output.WantsJSON(cmd):
				return json.NewEncoder(cmd.OutOrStdout()).Encode(o)
			case once || !term.IsTerminal(int(os.Stdin.Fd())) || !term.IsTerminal(int(os.Stdout.Fd())):
				s.print(output.TableWriter(cmd))
				return nil
			}
			return s.runInTerminal(cmd.Context(), remote.Client{Addr: addr})
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	cmd.Flags().BoolVar(&once, "once", false, "print the figures once and exit")
	cmd.Flags().BoolVar(&s.hide, "hide-keys", false, "show hashes instead of keys, for screen sharing")
	return cmd
}

// topQuestion holds the parameters of top's request to a node.
type topQuestion struct {
	policy string
	why    string // the ID or key to explain, or ""
	hide   bool
}

func fetchOverview(ctx context.Context, c remote.Client, q topQuestion) (*overview.Overview, error) {
	query, o := url.Values{"policy": {q.policy}}, new(overview.Overview)
	if q.hide {
		query.Set("hide", "1")
	}
	return o, c.Ask(ctx, http.MethodGet, "/ui/api/overview?"+query.Encode(), nil, o)
}

// findReason explains a denial by its ID, or the latest denial of a key.
func findReason(ctx context.Context, c remote.Client, text string, hide bool) (node.Reason, error) {
	var answer struct {
		node.Reason
		Unknown string
	}
	err := c.AskWithin(ctx, remote.SlowTimeout, http.MethodPost, "/ui/api/why", map[string]any{"text": text, "hide": hide}, &answer)
	if answer.Unknown != "" {
		err = errors.New(answer.Unknown)
	}
	return answer.Reason, err
}

// ANSI escape sequences. While top runs it uses the alternate screen, hides the cursor and disables
// line wrapping.
const (
	enterScreen, leaveScreen  = "\x1b[?1049h\x1b[?25l\x1b[?7l", "\x1b[?7h\x1b[?25h\x1b[?1049l"
	toCorner, clearLine       = "\x1b[H", "\x1b[2K"
	keyUp, keyDown, keyEscape = "\x1b[A", "\x1b[B", "\x1b"
)

func (s *topScreen) runInTerminal(ctx context.Context, c remote.Client) error {
	before, err := term.MakeRaw(int(os.Stdin.Fd()))
	if err != nil {
		return fmt.Errorf("cannot use this terminal, so try --once: %w", err)
	}
	defer term.Restore(int(os.Stdin.Fd()), before)
	enableANSI(os.Stdout)
	fmt.Print(enterScreen)
	defer fmt.Print(leaveScreen)
	s.run(ctx, c, pressedKeys(os.Stdin), func() {
		width, height, err := term.GetSize(int(os.Stdout.Fd()))
		if err != nil || height == 0 {
			width, height = output.TableWidth, 24
		}
		fmt.Print(toCorner + clearLine + strings.Join(s.frame(width, height), "\r\n"+clearLine))
	})
	return nil
}

// oneKey matches one key press: an escape sequence, such as that of an arrow key, or a character.
var oneKey = regexp.MustCompile(`(?s)\x1b[\[O][0-9;]*.|.`)

// pressedKeys reads keys until the input or the program ends.
func pressedKeys(in io.Reader) <-chan string {
	keys := make(chan string)
	go func() {
		defer close(keys)
		for b := make([]byte, 4096); ; {
			n, err := in.Read(b)
			for _, key := range oneKey.FindAllString(string(b[:n]), -1) {
				keys <- strings.Replace(key, "\x1bO", "\x1b[", 1)
			}
			if err != nil {
				return
			}
		}
	}()
	return keys
}

// run redraws the screen until the user quits. A node that hangs does not block key presses.
func (s *topScreen) run(ctx context.Context, c remote.Client, keys <-chan string, draw func()) {
	second := time.NewTicker(time.Second)
	defer second.Stop()
	var answer <-chan func() // nil unless a request is in flight
	for {
		draw()
		select {
		case <-ctx.Done():
			return
		case apply := <-answer:
			apply()
			answer = nil
		case <-second.C:
			if answer == nil && !s.paused && s.why == "" {
				answer = s.ask(ctx, c)
			}
		case key, ok := <-keys:
			before := s.topQuestion
			if !ok || !s.press(key) {
				return
			}
			if s.topQuestion != before {
				s.reason, answer = nil, s.ask(ctx, c)
			}
		}
	}
}

// ask queries the node in the background. The returned channel receives a function that applies the
// response to the screen.
func (s *topScreen) ask(ctx context.Context, c remote.Client) <-chan func() {
	q, answer := s.topQuestion, make(chan func(), 1)
	go func() {
		o, err := fetchOverview(ctx, c, q)
		var r node.Reason
		if err == nil && q.why != "" {
			r, err = findReason(ctx, c, q.why, q.hide)
		}
		answer <- func() {
			s.failure = err
			if err == nil {
				s.show(o)
				s.reason = &r
			}
		}
	}()
	return answer
}
