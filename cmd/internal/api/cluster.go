package api

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

func (a *Admin) clusterRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/members", query(a.Node.Members), access.Read),
		web.Post("/v1/members/forget", tiny, a.forgetMember),
		web.Get("/v1/ring", view(a.Node.Ring), access.Read),
		web.Get("/v1/ring/partitions", view(a.Node.Partitions), access.Read),
		web.Get("/v1/leases", query(a.Node.Leases), access.Read),
		web.Get("/v1/doctor", a.doctor, access.Read),
		web.Get("/v1/audit", a.audit, access.Read), // an auditor must not need write access
		web.Get("/v1/upgrade", a.upgradeStatus, access.Read),
		web.Post("/v1/upgrade/finalize", medium, a.finalize),
		{Method: http.MethodPost, Path: "/v1/backup", Serve: a.backup},
	}
}

// DifferencesRoute returns a route that only the daemon serves. Its response is a type parameter, because
// naming it here would link Envoy's protocol into programs that embed a node.
func DifferencesRoute[Report any](report func() Report) web.Route {
	return web.Get("/v1/differences", view(report), access.Read)
}

// FinalizeRequest is the body of POST /v1/upgrade/finalize.
type FinalizeRequest struct {
	Force bool `json:"force,omitempty"`
}

func (a *Admin) finalize(r *http.Request, in *FinalizeRequest) (node.UpgradeStatus, error) {
	s, err := a.Node.UpgradeStatus(r.Context())
	if err == nil && len(s.Replacing) > 0 && !in.Force {
		return s, invalid("finalizing makes policies replace the limits in code that have their names (%s): "+
			"rename one of each pair, or use --force if the policies should apply", strings.Join(s.Replacing, ", "))
	}
	return a.Node.FinalizeUpgrade(r.Context())
}

// ForgetMemberRequest is the body of POST /v1/members/forget.
type ForgetMemberRequest struct {
	Member string `json:"member"`
}

// ForgetMemberResponse is the response to a ForgetMemberRequest.
type ForgetMemberResponse struct {
	Forgotten string `json:"forgotten"`
}

func (a *Admin) forgetMember(r *http.Request, in *ForgetMemberRequest) (out ForgetMemberResponse, err error) {
	if in.Member == "" {
		return out, invalid(`member is missing: want {"member": ID}`)
	}
	if err = a.Node.ForgetMemberContext(r.Context(), in.Member); err != nil && !errors.Is(err, node.ErrNotMember) {
		err = conflict(err)
	}
	return ForgetMemberResponse{in.Member}, err
}

// doctor sends policies and charges only on request, because generated clients may reject fields that they
// do not know. No parameter lets a caller choose what is probed.
func (a *Admin) doctor(r *http.Request) (report doctor.Report, err error) {
	detail := doctor.FindingsOnly
	for _, option := range []struct {
		parameter string
		detail    doctor.Detail
	}{{"policies", doctor.WithPolicies}, {"charges", doctor.WithCharges}} {
		value := cmp.Or(r.URL.Query().Get(option.parameter), "false")
		if isWanted, err := strconv.ParseBool(value); err != nil {
			return report, invalid("%s is %.40q, want true or false", option.parameter, value)
		} else if isWanted {
			detail = option.detail
		}
	}
	members, err := a.Node.Examine(r.Context())
	if err != nil {
		return report, err
	}
	policies := doctor.Policies{Name: a.Node.PolicyStatus().Name, Set: a.Node.Policies()}
	report = doctor.OfCluster(members, policies, a.Node.Stats().ClusterVersion)
	report.Trim(detail)
	return report, nil
}

func (a *Admin) audit(r *http.Request) (page node.AuditPage, err error) {
	var after time.Time
	var limit int
	for name, values := range r.URL.Query() {
		switch value := values[len(values)-1]; name {
		case "after":
			if after, err = time.Parse(time.RFC3339, value); err != nil {
				return page, invalid("after is %.60q, want a time such as 2026-01-31T00:00:00Z", value)
			}
		case "most":
			if limit, err = strconv.Atoi(value); err != nil || limit < 1 {
				return page, invalid("most is %.40q, want a positive integer", value)
			}
		default:
			return page, invalid("unknown parameter %.40q: want after and most", name)
		}
	}
	return a.Node.Audit(r.Context(), after, limit), nil
}

func (a *Admin) upgradeStatus(r *http.Request) (node.UpgradeStatus, error) {
	return a.Node.UpgradeStatus(r.Context())
}

func (a *Admin) backup(w http.ResponseWriter, r *http.Request) error {
	if _, err := web.ReadChange[struct{}](w, r, medium); err != nil {
		return err
	}
	out := &download{w: w}
	_, err := store.Backup(r.Context(), a.Node, out)
	if err != nil && out.begun {
		panic(http.ErrAbortHandler) // the status has been sent, so only a broken response shows the failure
	}
	return err
}

// backupTimeout is how long a backup may pause between two writes, or wait for its reader.
const backupTimeout = time.Minute

// A download is a response that is not buffered, and may take any time while it makes progress.
type download struct {
	w     http.ResponseWriter
	begun bool
}

func (d *download) Write(p []byte) (int, error) {
	if !d.begun {
		d.begun = true
		d.w.Header().Set("Content-Type", "application/gzip")
		d.w.Header().Set("Cache-Control", "no-store")
	}
	// Not all writers support deadlines and flushing. A broken connection fails the next write.
	control := http.NewResponseController(d.w)
	_ = control.SetWriteDeadline(time.Now().Add(backupTimeout))
	n, err := d.w.Write(p)
	_ = control.Flush()
	return n, err
}
