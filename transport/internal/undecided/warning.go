package undecided

import (
	"cmp"
	"log/slog"
	"sync"
)

// KeyWarning returns the function to call for each verified API key. If the caller fails open, the first
// call logs a warning, to log or else slog.Default.
func KeyWarning(failsOpen bool, log *slog.Logger) func() {
	return sync.OnceFunc(func() {
		if failsOpen {
			cmp.Or(log, slog.Default()).Warn("the rate limiter has verified an API key, but while it is unavailable, " +
				"requests with any key are served: set the option Authenticate")
		}
	})
}
