package approve

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"time"

	"chancery/admin"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/plaintext"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
)

// PrintImpact tells what and whom it would stop to take a key out of use. version 0 is the one that has the name. In an emergency
// nothing may keep a key from being stopped, so it reports a failure and goes on.
func PrintImpact(ctx context.Context, w io.Writer, r *client.Remote, name string, stop keys.Stop, version int) {
	const shownUsers = 10
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	query := url.Values{"of": {string(stop)}}
	if version > 0 {
		query.Set("version", fmt.Sprint(version))
	}

	impact, err := r.Get(ctx, opsapi.ShowKeyImpact.For(name).Where(query))
	if err != nil {
		fmt.Fprintln(w, "warning    the server did not say whom this affects")
		return
	}

	for _, effect := range impact.Effects {
		fmt.Fprintf(w, "warning    %s\n", plaintext.Visible(effect))
	}
	for _, u := range impact.Users[:min(len(impact.Users), shownUsers)] {
		fmt.Fprintf(w, "warning    %s used it in the last 30 days (uses: %d), last at %s\n",
			cmdline.RequesterOrNotation(w, u.Requester), u.Count, u.Last.Format(time.RFC3339))
	}

	if more := len(impact.Users) - shownUsers; more > 0 {
		fmt.Fprintf(w, "warning    more requesters: %d; chancery key activity %s lists all\n", more, plaintext.Visible(name))
	}
}

// warnOfKey tells what a pending request does to a key.
func (a *Proposal) warnOfKey(ctx context.Context, w io.Writer, r *client.Remote) {
	var p keys.Rotation // of a destruction it has the name
	if a.State != admin.Pending || json.Unmarshal(a.Parameters, &p) != nil {
		return
	}

	a.warnOfFewerHSMs(ctx, w, r)
	switch {
	case a.Action == admin.DestroyKey:
		PrintImpact(ctx, w, r, p.Name, keys.Destroy, 0)
	case a.Action == admin.ExportKey:
		warnOfExport(ctx, w, r, a.Parameters)
	case a.Action == admin.RotateKey && p.Wish.Retire > 0:
		PrintImpact(ctx, w, r, p.Name, keys.Retire, p.Wish.Retire)
	}
}

// warnOfFewerHSMs names the HSMs that will not hold a new ML-DSA key.
func (a *Proposal) warnOfFewerHSMs(ctx context.Context, w io.Writer, r *client.Remote) {
	if !keys.MakesMLDSA(a.Action, a.Parameters) {
		return
	}
	cluster, err := r.Get(ctx, hsmapi.ListHSMs)
	if err != nil {
		return
	}
	for _, line := range keys.PassedOver(a.Action, a.Parameters, cluster) {
		fmt.Fprintf(w, "warning    %s\n", plaintext.Visible(line))
	}
}

func warnOfExport(ctx context.Context, w io.Writer, r *client.Remote, parameters []byte) {
	var p admin.ExportParameters
	if json.Unmarshal(parameters, &p) != nil {
		return
	}
	fmt.Fprintf(w, "note       confirm the SHA-256 of the recipient's key with them: %x\n", sha256.Sum256(p.WrappingKey))
	k, err := r.Get(ctx, opsapi.ListKeyVersions.For(p.Name))
	if err != nil {
		fmt.Fprintln(w, "warning    the server did not say what this key is for")
	}

	version, _ := k.Named(p.Name) // without it, only what holds for every key is printed
	for _, effect := range k.IfExported(keys.Purposes(features.All()), version) {
		fmt.Fprintf(w, "warning    %s\n", plaintext.Visible(effect))
	}
}
