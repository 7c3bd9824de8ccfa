package signing

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/formats/registry"
	"chancery/internal/refusal"
)

// FileOrder asks for a signature on an uploaded file, for clients that cannot hash it as its format requires. The order's
// statement is made here.
type FileOrder struct {
	Order
	Format string // "": detect it
	Fields map[string]string
	Level  pdf.Level // of the signature in a PDF; "": as Stamp says
	// Attachments and Replace are as in [formats.Options].
	Attachments map[string][]byte
	Replace     bool
}

// SignedFile is a file with its signature.
type SignedFile struct {
	*Signature
	Format string
	Ending string // of the signature, if that is a separate file; "": it is in the file
	// Write writes the signed file, or the signature that belongs beside it; Close releases the spool space.
	Write func(w io.Writer) error
	Close func() error
}

// File spools an upload and signs it. Errors: as for [Signer.Sign] and [Spool.Keep].
func (s *Signer) File(ctx context.Context, o FileOrder, u Upload) (*SignedFile, error) {
	// 1. Reject what can be rejected before the upload.
	v, err := s.view(ctx, o.Key)
	if err != nil {
		return nil, err
	}
	if v.Policy.Approval {
		return nil, refusal.New(refusal.NeedsVotes, "key",
			"officers must approve each signature of key %s, and uploads cannot wait for approval; "+
				"chancery-sign sign FILE --key %s --wait asks them and waits", o.Key, o.Key)
	}
	if len(v.Policy.Builders) > 0 {
		return nil, refusal.New(refusal.AgainstPolicy, "key",
			"key %s signs only what two builders have sent; each runs chancery-sign sign FILE --key %s --wait", o.Key, o.Key)
	}

	if format := cmp.Or(o.Format, registry.Implied(u.Name)); format != "" {
		if err := checkFormat(o.Key, v.versions.Current, format, "format"); err != nil {
			return nil, err
		}
	}

	if o.Format != "" && !slices.Contains(v.Formats, o.Format) {
		return nil, refusal.New(refusal.AgainstPolicy, "format", "key %s signs %v, not %s", o.Key, v.Formats, audit.Text(o.Format, 32))
	}
	u.Most = v.Policy.MaxSize

	// 2. The file.
	file, err := s.cfg.Spool.Keep(u)
	if err != nil {
		return nil, err
	}
	out, err := s.file(ctx, o, u.Name, file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}

	return out, nil
}

func (s *Signer) file(ctx context.Context, o FileOrder, name string, file *Spooled) (*SignedFile, error) {
	o.FileName = name
	format, err := s.formatOf(ctx, o, name, file)
	if err != nil {
		return nil, err
	}
	if o.Level != "" && format.Name() != "pdf" {
		return nil, refusal.New(refusal.BadStatement, "level", "levels are for the format pdf; this file is signed as %s", format.Name())
	}
	if o.NoStamp && o.Level.Stamped() {
		return nil, refusal.New(refusal.BadStatement, "level", "signatures at level %s have a timestamp; omit timestamp", o.Level)
	}
	o.Stamp = o.Stamp || o.Level.Stamped()
	o.NoStamp = o.NoStamp || o.Level == pdf.LevelB && !o.Stamp

	// 3. The time appears in the file too, so a retry must use the same one.
	if err := s.identifyOrder(ctx, &o, format.Name(), file); err != nil {
		return nil, err
	}

	// 4. Build the statement, as the client program would.
	options, err := s.options(ctx, o, format.Name())
	if err != nil {
		return nil, err
	}

	prepared, err := format.Prepare(file.File, options)
	if errors.Is(err, formats.ErrMalformed) && o.Format == "" {
		return nil, refusal.New(refusal.BadStatement, "", "%v; format=cms signs any file as it is, and returns only the signature",
			err)
	}
	if errors.Is(err, formats.ErrMalformed) || errors.Is(err, formats.ErrUnsupported) || errors.Is(err, formats.ErrStatement) {
		return nil, refusal.New(refusal.BadStatement, "", "%v", err)
	}
	if err != nil {
		return nil, fmt.Errorf("reading a file as %s: %w", format.Name(), err)
	}

	// 5. From here on it is an order like any other.
	o.Statement = prepared.Statement()
	sig, err := s.Sign(ctx, o.Order)
	if err != nil {
		return nil, err
	}
	if !sig.Time.Equal(o.at) { // another request with the same id was faster, and its file says another time
		return nil, ErrInProgress
	}

	out := &SignedFile{
		Signature: sig,
		Format:    format.Name(),
		Close:     file.Close,
		Write:     func(w io.Writer) error { return prepared.Embed(w, sig.Value) },
	}
	if ending, detached := prepared.Detached(); detached {
		out.Ending = ending
	}

	if o.Level.Lasting() {
		// 6. The signature is final; validation data is appended after it.
		if err := s.extend(ctx, o, out); err != nil {
			return nil, err
		}
	}

	return out, nil
}

// formatOf returns the format that was asked for, or the format that the file shows by its name and content. Someone who sends a script
// without its name expects a signed script, so it is not signed as a generic file.
func (s *Signer) formatOf(ctx context.Context, o FileOrder, name string, file *Spooled) (formats.Format, error) {
	if format := registry.ByName(o.Format); format != nil {
		return format, nil
	}

	v, err := s.view(ctx, o.Key)
	if err != nil {
		return nil, err
	}
	if name != "" {
		return registry.ToSignAmong(file.File, v.Formats)
	}

	format, err := registry.Nameless(file.File, v.Formats)
	if errors.Is(err, registry.ErrNameless) {
		err = refusal.New(refusal.BadStatement, "name", "%v: send name, such as name=setup.ps1, or format, one of %v", err, v.Formats)
	}

	return format, err
}

// identifyOrder identifies the order by the uploaded content, and sets its time.
func (s *Signer) identifyOrder(ctx context.Context, o *FileOrder, format string, file *Spooled) error {
	sum, _, err := formats.Identify(file.File)
	if err != nil {
		return err
	}

	text, err := json.Marshal(struct {
		Key, Format, Name string
		Fields            map[string]string
		Stamp             bool
		Artefact          []byte
		Attachments       map[string][]byte `json:",omitempty"`
		Replace           bool              `json:",omitzero"`
		NoStamp           bool              `json:",omitzero"`
	}{o.Key, format, file.Name(), o.Fields, o.Stamp, sum, o.Attachments, o.Replace, o.NoStamp}, json.Deterministic(true))
	if err != nil {
		return fmt.Errorf("encoding the order: %w", err)
	}

	o.source, o.at = audit.Digest("signing-file-order", text), s.cfg.Now().UTC().Truncate(time.Second)
	if o.ID == ([32]byte{}) {
		return nil
	}

	was, err := s.cfg.Storage.Signature(ctx, o.ID)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err == nil && was.Value != nil {
		o.at = was.At
	}

	return err
}

func (s *Signer) options(ctx context.Context, o FileOrder, format string) (formats.Options, error) {
	all, err := s.find(ctx, o.Key, o.at)
	if err != nil {
		return formats.Options{}, err
	}

	key := all.Current
	if err := checkFormat(o.Key, key, format, "format"); err != nil { // the format may be known only from the content
		return formats.Options{}, err
	}

	out := formats.Options{Fields: o.Fields, Now: o.at, Attachments: o.Attachments, Replace: o.Replace, Requester: o.Name}
	if !slices.Contains(registry.Textual, format) {
		out.Hash = contentHash(key)
	}
	if key.Purpose() == audit.PurposeOpenPGP {
		out.OpenPGPKeyIDs, err = s.openPGPKeyIDs(ctx, all)
		return out, err
	}
	if keyProfiles[key.Purpose()] == "" && format != "kmod" {
		return out, nil
	}

	policy, err := s.policy(ctx, o.Key)
	if err != nil {
		return out, err
	}
	out.Stamped = s.wantsStamp(ctx, key, policy, o.Order, format)

	var chain []*x509.Certificate
	p := &plan{key: key, versions: all, policy: policy, order: o.Order, at: o.at}
	if chain, err = s.certificate(ctx, p); err == nil && len(chain) > 0 {
		out.Signer, out.Chain = chain[0], chain[1:]
	}

	return out, err
}

// fileLine begins the name of an upload in the opening of [audit.TagAsked].
const fileLine = "file:"

// private returns what the audit log only commits to, so that it can be erased. The name of a file may be about a person.
func (o Order) private() []audit.Private {
	list := []audit.Private{{Tag: audit.TagAddress, Value: o.Client}}
	if o.FileName != "" {
		list = append(list, audit.Private{Tag: audit.TagAsked, Value: fileLine + audit.Text(o.FileName, 255)})
	}
	return list
}

// FileName returns the name of an upload among the openings of its signature's intent, or "".
func FileName(openings []audit.Opening) string {
	for _, o := range openings {
		if name, ok := strings.CutPrefix(string(o.Value), fileLine); ok && o.Tag == audit.TagAsked {
			return name
		}
	}
	return ""
}
