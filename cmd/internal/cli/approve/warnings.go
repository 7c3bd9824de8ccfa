package approve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/ca/certprofile"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
	"chancery/ops/cas"
	"chancery/ops/keys"
)

// cannotPlan are the answers to a caller who may only read, and those of a server of an earlier version.
var cannotPlan = []int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}

// PlanPolicies has the server check changes as it would for a request, and prints whom they affect.
func PlanPolicies(ctx context.Context, w io.Writer, r *client.Remote, changes []policy.Change) error {
	plan, err := r.Post(ctx, adminapi.PlanPolicies, adminapi.PlanRequest{Changes: changes})
	if answer, ok := errors.AsType[client.StatusError](err); ok && slices.Contains(cannotPlan, answer.Status) {
		_, err := fmt.Fprintf(w, "The server has not checked these changes: %s\n", plaintext.Visible(err.Error()))
		return err
	}
	if err != nil {
		return err
	}

	for _, warning := range plan.Warnings {
		fmt.Fprintf(w, "warning    %s\n", plaintext.Visible(warning))
	}

	return nil
}

// warn tells what a pending request would not achieve, or whom its change of policies affects. That is the server's word, and must
// not keep anyone from voting.
func (a *Proposal) warn(ctx context.Context, w io.Writer, r *client.Remote) {
	a.warnOfKey(ctx, w, r)
	a.advise(w)
	if a.State == admin.Pending && a.needsVendorBackup() {
		fmt.Fprintln(w, "warning    no backup manifest can have a key with named HSMs, so it encrypts only if its policy has "+
			"vendor_backup: true")
	}

	var below admin.SubordinateParameters
	if a.Action == admin.SignSubordinate && a.State == admin.Pending && json.Unmarshal(a.Parameters, &below) == nil {
		warnOfWiderLimits(ctx, w, r, below)
	}

	var p policy.Parameters
	if a.Action != admin.ChangePolicy || a.State != admin.Pending || a.Obsolete != "" || json.Unmarshal(a.Parameters, &p) != nil {
		return
	}
	if err := PlanPolicies(ctx, w, r, p.Changes); err != nil {
		fmt.Fprintf(w, "warning    %s\n", plaintext.Visible(err.Error()))
	}
}

// warnOfWiderLimits tells what the renewal of a CA whose key is elsewhere allows beyond its last certificate.
func warnOfWiderLimits(ctx context.Context, w io.Writer, r *client.Remote, p admin.SubordinateParameters) {
	say := func(format string, args ...any) {
		fmt.Fprintf(w, "warning    %s\n", plaintext.Visible(fmt.Sprintf(format, args...)))
	}
	h, err := r.Get(ctx, api.ListIssuers)
	if err != nil {
		say("its limits were not compared with those of an earlier certificate: %v", err)
		return
	}

	was, parent := (&cas.Snapshot{Issuers: h.Issuers}).LastSigned(p.Name)
	if parent == "" {
		return
	}

	asked := certprofile.Limits{PathLen: p.PathLen, Permit: p.Permit, Deny: p.Deny}
	wider := asked.Beyond(certprofile.Limits{PathLen: was.PathLen, Permit: was.Permit, Deny: was.Deny})
	if wider.AnyName {
		say("wider than the last certificate of %s: no longer limited to %s", p.Name, strings.Join(was.Permit, ", "))
	}
	if len(wider.Names) > 0 {
		say("wider than the last certificate of %s: more names in %s", p.Name, strings.Join(wider.Names, ", "))
	}
	if wider.Levels {
		say("wider than the last certificate of %s: path length %d instead of %d", p.Name, p.PathLen, was.PathLen)
	}
}

// waitNote says what the request lacks besides votes or why it can no longer work, or returns "".
func (a *Proposal) waitNote() string {
	if a.Obsolete != "" {
		return fmt.Sprintf("It can no longer work: %s.\nReject it, or cancel it: %s approve cancel %s\n",
			plaintext.Visible(a.Obsolete), command.Program(), plaintext.Visible(a.ID))
	}
	if a.WaitsFor == "" {
		return ""
	}
	return fmt.Sprintf("It cannot run yet: %s.\nVotes are kept: once approved, it runs as soon as that is fixed, unless it has expired.\n",
		plaintext.Visible(a.WaitsFor))
}

func (a *Proposal) needsVendorBackup() bool {
	var key admin.KeyParameters
	var rotation keys.Rotation
	switch {
	case a.Action == admin.GenerateKey && json.Unmarshal(a.Parameters, &key) == nil:
	case a.Action == admin.RotateKey && json.Unmarshal(a.Parameters, &rotation) == nil:
		key = admin.KeyParameters{Purpose: rotation.Purpose, Members: rotation.Wish.Members}
	}
	return key.NeedsVendorBackup()
}
