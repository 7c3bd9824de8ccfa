package signclient

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/signing/artefact"
	"chancery/signing/artefact/formats"
	"chancery/signing/signapi"
)

// result is what sign prints with --json.
type result struct {
	File        string    `json:"file"` // that was written
	Format      string    `json:"format"`
	Key         string    `json:"key"`
	Request     string    `json:"request"`
	SignedAt    time.Time `json:"signed_at"`
	Timestamped bool      `json:"timestamped"`
	Entry       uint64    `json:"entry"` // of the ledger
	ProofURL    string    `json:"proof_url"`
}

// run signs one file.
func run(c *cobra.Command, s Server, w options) error {
	ctx := c.Context()

	// 1. The key: its certificate, its hash, and what it signs.
	k, err := findKey(ctx, s, w.key)
	if err != nil {
		return err
	}

	// 2. Determine what is to be signed.
	f, err := open(w.path)
	if err != nil {
		return err
	}
	defer f.Close()

	before, err := f.Stat()
	if err != nil {
		return err
	}

	format, err := chooseFormat(f, k, w)
	if err != nil {
		return err
	}
	if w.level != "" && format.Name() != "pdf" {
		return usage("--level is for the format pdf; %s would be signed as %s", w.path, format.Name())
	}

	o := artefact.Options{
		Hash:     k.hash(format.Name()),
		Detached: w.detached && w.format != "auto",
		Signer:   k.signer,
		Chain:    k.above,
		Now:      w.at,
		Stamped:  w.timestamp || k.Policy.Stamp == "always",
		Fields:   w.fields,
	}

	done := showProgress(c, "hashing "+filepath.Base(w.path))
	prepared, err := interrupt.Call(ctx, func() (artefact.Prepared, error) { return format.Prepare(f, o) })
	done()
	if errors.Is(err, artefact.ErrMalformed) && w.format == "auto" && formats.ImpliesEmbedded(w.path) {
		return fmt.Errorf("%s: %w; to sign it as it is, with a detached signature, use --detached", w.path, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", w.path, err)
	}

	if err := checkOutputName(prepared, format, w); err != nil {
		return err
	}
	if _, alone := prepared.Detached(); alone && w.format == "auto" && !w.detached && formats.ImpliesEmbedded(w.path) {
		fmt.Fprintf(c.ErrOrStderr(), "%s itself stays unsigned: key %s gives such files a detached signature\n", visible(w.path), w.key)
	}

	ask := signapi.Request{Key: w.key, Statement: prepared.Statement(), Timestamp: w.timestamp, Reason: w.reason}
	if w.dry {
		return dryRun(c, s, w, ask)
	}

	// 3. The signature, now or once officers have approved it.
	sig, err := requestSignature(c, s, w, ask)
	if err != nil {
		return err
	}
	if now, err := os.Stat(w.path); err != nil || !os.SameFile(now, before) || now.Size() != before.Size() ||
		!now.ModTime().Equal(before.ModTime()) {
		return fmt.Errorf("%s was changed while waiting for its signature, and nothing was written; sign it again", w.path)
	}

	// 4. The signed file, once it is known to be good.
	t := target{
		format:    format,
		prepared:  prepared,
		source:    f,
		signer:    k,
		signature: sig.Signature,
		lasting:   longTermSource{s, w.key},
		stamped:   w.timestamp,
	}

	if err := t.check(); err != nil {
		return err
	}

	done = showProgress(c, "writing "+filepath.Base(w.path))
	out, err := t.write(ctx, w, c.OutOrStdout())
	done()
	if err != nil {
		return err
	}

	r := result{out, format.Name(), w.key, sig.ID, sig.SignedAt, sig.Timestamped, sig.Receipt.Index, sig.Receipt.ProofURL}
	if w.asJSON {
		return printJSON(c, r)
	}

	report := c.OutOrStdout()
	if w.out == stdout {
		report = c.ErrOrStderr()
	}

	_, err = fmt.Fprintf(report, "%s (%s), ledger entry %d, proof: %s\n", out, r.Format, r.Entry, visible(r.ProofURL))
	return err
}

func printJSON(c *cobra.Command, v any) error {
	e := plaintext.NewJSONEncoder(c.OutOrStdout())
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// open opens what can be signed. A pipe cannot: it is read more than once.
func open(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	return f, nil
}

// detachedFormats lists the detached formats that any file can be signed in, without a change to it.
var detachedFormats = []string{"cms", "openpgp"}

// chooseFormat finds the format: the one that the user names, or the file's own if the key signs that, or a detached one.
func chooseFormat(f *os.File, k *key, w options) (artefact.Format, error) {
	if w.format != "auto" {
		if of := formats.ByName(w.format); of != nil {
			return of, k.checkFormat(of)
		}
		return nil, usage("--format %q is unknown; allowed: %v", w.format, formats.Names())
	}

	of, err := formats.ToSign(f)
	if err != nil {
		return nil, err
	}
	if !w.detached && slices.Contains(k.Formats, of.Name()) {
		return of, nil
	}
	if err := k.checkFormat(of); err != nil && !w.detached { // a change of algorithm must not leave a build's files unsigned
		return nil, err
	}

	for _, name := range detachedFormats {
		if slices.Contains(k.Formats, name) {
			return formats.ByName(name), nil
		}
	}

	return nil, fmt.Errorf("%s has the format %s; key %s signs %v", w.path, of.Name(), w.key, k.Formats)
}

// checkOutputName refuses to write a detached signature where a signed file is expected: programs that publish what --out names
// would publish that in place of the file.
func checkOutputName(p artefact.Prepared, format artefact.Format, w options) error {
	usual, alone := p.Detached()
	if !alone || w.out == "" {
		return nil
	}

	chosen := w.detached || w.format != "auto"
	alike := strings.EqualFold(filepath.Ext(w.out), filepath.Ext(w.path))
	if w.out == stdout { // its reader expects what the name of the file suggests
		alike = formats.ImpliesEmbedded(w.path)
	}
	if !formats.ImpliesEmbedded(w.out) && (chosen || !alike) {
		return nil
	}

	return usage("--out %s names a signed file, but %s would get a detached signature (format %s): omit --out, or name it like %s",
		w.out, w.path, format.Name(), filepath.Base(w.path)+usual)
}

func dryRun(c *cobra.Command, s Server, w options, o signapi.Request) error {
	o.DryRun = true
	var answer signapi.Verdict
	if _, err := callAPI(c.Context(), s, http.MethodPost, "/api/v1/sign/attributes", "", o, &answer); err != nil {
		return err
	}
	if w.asJSON {
		return printJSON(c, map[string]any{"file": w.path, "format": o.Statement.Format, "key": w.key, "approval": answer.Approval})
	}

	then := "without asking officers"
	if answer.Approval {
		then = "once officers have approved it"
	}

	_, err := fmt.Fprintf(c.OutOrStdout(), "Key %s would sign %s as %s, %s. Nothing was signed.\n", w.key, w.path, o.Statement.Format, then)
	return err
}

// requestSignature gets the signature for an order.
func requestSignature(c *cobra.Command, s Server, w options, o signapi.Request) (*signapi.Signature, error) {
	ctx := c.Context()
	p := &pending{ID: w.request, State: "pending"}
	if w.request == "" {
		var answer json.RawMessage
		status, err := callAPI(ctx, s, http.MethodPost, "/api/v1/sign/attributes", rand.Text(), o, &answer)
		if err != nil {
			return nil, err
		}

		if status != http.StatusAccepted {
			sig := &signapi.Signature{}
			if err := json.Unmarshal(answer, sig); err != nil || len(sig.Signature) == 0 {
				return nil, errors.Join(errNoSignature, err)
			}
			return sig, nil
		}

		if err := json.Unmarshal(answer, p); err != nil {
			return nil, fmt.Errorf("reading the server's response: %w", err)
		}
	} else if err := p.refresh(ctx, s); err != nil {
		return nil, err
	}

	again := fmt.Sprintf("--request %s@%s", p.ID, w.at.Format(time.RFC3339))
	if w.wait {
		fmt.Fprintf(c.ErrOrStderr(), "%s waits for the officers, until %s at most\n", visible(p.ID), p.Expires.Format(time.RFC3339))
	}

	sig, err := p.await(ctx, s, w.wait)
	if sig == nil && err == nil || ctx.Err() != nil {
		return nil, exit.Errorf(exit.Pending, "%s waits for the officers; once they have approved it, run the same command with %s",
			visible(p.ID), visible(again))
	}

	return sig, err
}

// refresh fetches the current state of a request.
func (p *pending) refresh(ctx context.Context, s Server) error {
	_, err := callAPI(ctx, s, http.MethodGet, "/api/v1/sign/requests/"+url.PathEscape(p.ID), "", nil, p)
	return err
}

// How often the server is polled while officers decide.
const (
	firstPause = 500 * time.Millisecond
	maxPause   = 15 * time.Second
)

// await returns the signature; nil: officers have not decided, and the user chose not to wait.
func (p *pending) await(ctx context.Context, s Server, patient bool) (*signapi.Signature, error) {
	for pause := firstPause; ; pause = min(maxPause, pause*3/2) {
		if sig, err := p.outcome(); sig != nil || err != nil || !patient {
			return sig, err
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(pause):
		}

		if err := p.refresh(ctx, s); err != nil {
			return nil, err
		}
	}
}
