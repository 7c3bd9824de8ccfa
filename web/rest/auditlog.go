package rest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/internal/serial"
	"chancery/ops/auditlog"
	"chancery/web"
	"chancery/web/problem"
)

// AuditLog is [auditlog.Service], which documents the methods.
type AuditLog interface {
	Checkpoint(ctx context.Context) (string, error)
	Tile(ctx context.Context, level int, n, w uint64) ([]byte, error)
	Entries(ctx context.Context, n, w uint64) ([]byte, error)
	Proof(ctx context.Context, serial string) ([]byte, error)
	LeafProof(ctx context.Context, index uint64) ([]byte, error)
	Bundle(ctx context.Context, index uint64) ([]byte, error)
	PublicBundle(ctx context.Context, serial string) ([]byte, error)
	UseBundle(ctx context.Context, done uint64, position int) ([]byte, error)
	EndBundle(ctx context.Context, a *admin.Approval) ([]byte, error)
	Find(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error)
	Records(ctx context.Context, from, to uint64) (auditlog.Records, error)
	Authorities(ctx context.Context) (auditlog.Authorities, error)
	Erase(ctx context.Context, which audit.Selection, reason, requester, client string) (erased int, err error)
}

// AuditLogHandlers has the routes for the audit log.
type AuditLogHandlers struct {
	AuditLog   AuditLog
	AuditTasks AuditTasks
	Why        Why

	site web.Site
}

// Routes implements [web.Handlers].
func (s *AuditLogHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	return slices.Concat(s.auditLogRoutes(), s.feedRoutes(), s.auditTaskRoutes())
}

func (s *AuditLogHandlers) auditLogRoutes() []web.Route {
	return []web.Route{
		web.Custom(api.ProveCertificate.Operation, s.proof),
		web.Custom(api.BundleCertificate.Operation, s.publicBundle),
		web.Query(api.FindEntries, s.findEntries),
		web.Action(whyapi.FindRecords, s.why),
		web.Query(whyapi.ListKeys, s.whyKeys),
		web.Action(whyapi.ListEvents, s.listEvents),
		web.Action(api.ErasePersonalData, s.erase),
		web.Custom(api.Checkpoint.Operation, s.checkpoint),
		web.Custom(api.Tile.Operation, s.tile),
		web.Custom(api.ProveEntry.Operation, s.leafProof),
		web.Custom(api.BundleEntry.Operation, s.proofBundle),
		web.Custom(api.BundleUse.Operation, s.useBundle),
	}
}

// findEntries handles [api.FindEntries]: it returns a full page, or as much as was found within the request's time
// limit.
func (s *AuditLogHandlers) findEntries(ctx context.Context, c web.Context) (none api.EntryList, _ error) {
	asked, err := web.ReadQuery(c, "op", "outcome", "key", "member", "serial", "requester", "since", "until", "before", "limit")
	if err != nil {
		return none, err
	}
	limit, err := web.ReadLimit(asked)
	if err != nil {
		return none, err
	}

	f := audit.Filter{HSM: asked.Get("member"), Actor: asked.Get("requester")}
	bad := func(name, format string, args ...any) error {
		return problem.New(problem.BadParameter, name+" "+format, args...).At("", name)
	}
	if op := asked.Get("op"); op != "" {
		if f.Op = audit.ParseOp(op); f.Op == 0 {
			return none, bad("op", "%s is not an audit log operation; each entry names its operation", problem.Quote(op))
		}
	}

	switch asked.Get("outcome") {
	case "":
	case audit.KindDone.String():
		f.Outcome = audit.KindDone
	case audit.KindFailed.String():
		f.Outcome = audit.KindFailed
	case audit.KindOrphan.String():
		f.Outcome = audit.KindOrphan
	default:
		return none, bad("outcome", "must be done, failed or orphan")
	}

	if key := asked.Get("key"); key != "" {
		b, err := hex.DecodeString(key)
		if err != nil || len(b) != sha256.Size {
			return none, bad("key", "must be the SHA-256 of the key's SPKI, 64 hex digits")
		}
		f.Keys = [][32]byte{[32]byte(b)}
	}

	if text := asked.Get("serial"); text != "" {
		n, err := serial.Parse(text)
		if err != nil {
			return none, problem.New(problem.BadParameter, "%s", err).At("", "serial")
		}
		f.Serial = n.Octets
	}

	for name, into := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if text := asked.Get(name); text != "" {
			if *into, err = time.Parse(time.RFC3339, text); err != nil {
				return none, bad(name, "must be a time like 2027-01-31T00:00:00Z")
			}
		}
	}

	below := uint64(math.MaxUint64)
	if text := asked.Get("before"); text != "" {
		if below, err = strconv.ParseUint(text, 10, 63); err != nil {
			return none, bad("before", "must be the index of an entry")
		}
	}

	page, err := s.AuditLog.Find(ctx, below, f, limit)
	if err != nil {
		return none, err
	}

	out := api.EntryList{Entries: []api.Entry{}, Looked: page.Looked}
	for _, one := range page.Found {
		out.Entries = append(out.Entries, entryOf(one))
	}

	if page.Next > 0 {
		asked.Set("before", strconv.FormatUint(page.Next, 10))
		out.Next = s.site.Base + c.Request().URL.Path + "?" + asked.Encode()
		c.Response().Header().Set("Link", "<"+out.Next+`>; rel="next"`)
	}

	return out, nil
}

func entryOf(f audit.Found) api.Entry {
	hash := audit.LeafHash(f.Raw)
	e := api.Entry{
		Index:    f.Index,
		Time:     f.Leaf.Time,
		Kind:     f.Leaf.Kind.String(),
		Op:       f.Leaf.Op.String(),
		LeafHash: hex.EncodeToString(hash[:]),
		Fields:   map[string]any{},
		Stated:   f.Leaf.StatedFields(),
	}
	if f.Leaf.Op == 0 {
		e.Kind = "unreadable"
	}

	for _, field := range f.Leaf.Fields {
		e.Fields[field.Tag.String()] = field.Show()
	}
	if f.End != audit.NoIndex {
		e.End = &api.EntryEnd{Index: f.End, Kind: f.Ended.String()}
	}

	return e
}

// proofBundle handles [api.BundleEntry]: the proof of an entry with what chancery-verify needs.
func (s *AuditLogHandlers) proofBundle(c web.Context) error {
	index, err := indexOf(c)
	if err != nil {
		return err
	}
	b, err := s.AuditLog.Bundle(c.Request().Context(), index)
	if err != nil {
		return err
	}
	c.Response().Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="entry-%d.proof.json"`, index))
	return web.ServeBytes(c, "application/json", b, time.Time{}, 0)
}

// indexOf reads the index in the path.
func indexOf(c web.Context) (uint64, error) {
	text := c.Param("index")
	index, err := strconv.ParseUint(text, 10, 63)
	if err != nil || strconv.FormatUint(index, 10) != text {
		return 0, problem.New(problem.NotFound, "%s is not an index; write the decimal number of an entry", problem.Quote(text)).
			At("", "index")
	}
	return index, nil
}

// checkpoint handles [api.Checkpoint] (C2SP tlog-checkpoint).
func (s *AuditLogHandlers) checkpoint(c web.Context) error {
	note, err := s.AuditLog.Checkpoint(c.Request().Context())
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "text/plain; charset=utf-8", []byte(note), time.Time{}, 0)
}

// proof handles [api.ProveCertificate] (C2SP tlog-proof). It is public: only those who have the certificate
// know its serial, and they may check it.
func (s *AuditLogHandlers) proof(c web.Context) error {
	text, err := s.AuditLog.Proof(c.Request().Context(), c.Param("serial"))
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "text/plain; charset=utf-8", text, time.Time{}, 0)
}

func (s *AuditLogHandlers) publicBundle(c web.Context) error {
	text, err := s.AuditLog.PublicBundle(c.Request().Context(), c.Param("serial"))
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "application/json", text, time.Time{}, 0)
}

// leafProof handles [api.ProveEntry]: the proof of any entry, for callers who may see the audit log.
func (s *AuditLogHandlers) leafProof(c web.Context) error {
	index, err := indexOf(c)
	if err != nil {
		return err
	}
	proof, err := s.AuditLog.LeafProof(c.Request().Context(), index)
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "text/plain; charset=utf-8", proof, time.Time{}, 0)
}

func (s *AuditLogHandlers) useBundle(c web.Context) error {
	missing := problem.New(problem.NotFound, "there is no such use; give the index of a batch's done entry and a position in it, from 0")
	index, badIndex := strconv.ParseUint(c.Param("index"), 10, 63)
	position, badPosition := strconv.ParseUint(c.Param("use"), 10, 8)
	if badIndex != nil || badPosition != nil {
		return missing
	}

	bundle, err := s.AuditLog.UseBundle(c.Request().Context(), index, int(position))
	if errors.Is(err, audit.ErrNotFound) {
		return missing
	}
	if err != nil {
		return err
	}

	c.Response().Header().Set("Cache-Control", "no-store")
	return c.Blob(http.StatusOK, "application/json", bundle)
}
