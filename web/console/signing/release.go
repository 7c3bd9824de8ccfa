package signing

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"html/template"
	"io"
	"net/http"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Releases has the files of requests, and checks an approver's copies of them; *signing.Releases implements it.
type Releases interface {
	Files(ctx context.Context, a *admin.Approval) (admin.ReleaseParameters, *release.List, error)
	CompareUpload(c *release.Comparison, u signing.Upload) error
	RecordUploads(ctx context.Context, a *admin.Approval, approver string, result release.Result) error
	Mismatches(ctx context.Context, a *admin.Approval) ([]admin.Mismatch, error)
	Reviewed(ctx context.Context, list *release.List, approver string) ([]bool, error)
}

// releaseData is the part of a request's page that shows the release.
type releaseData struct {
	ID          string
	Source      []sourceFact
	Checks      string // who checks the files, in a sentence
	SigningTime kit.Timestamp
	Choices     []kit.Verbatim // the other options that change the signed files
	Rows        []releaseRow
	MayCheck    bool
	Checked     int
	Files       int
	Unlisted    []kit.Verbatim // the files that were just sent and are not in the request
	Problem     kit.Untrusted
}

type sourceFact struct {
	Label  string // key of a text
	Text   kit.Untrusted
	URL    string
	IsHash bool
}

type releaseRow struct {
	Name, Format kit.Verbatim
	Details      kit.Verbatim
	Inside       bool // of the package above it
	Size, SHA256 string
	State        kit.Badge
}

func checksText(v *kit.View, p admin.ReleaseParameters) string {
	switch p.CheckedBy {
	case audit.CheckedByServer:
		return v.Lang.Text("signrelease.byServer")
	case audit.CheckedByApprovers:
		return v.Lang.Text("signrelease.byApprovers")
	}
	return v.Lang.Text("signrelease.byNobody")
}

// findRelease reads the request in the path with its files, if the user may see it.
func (h *Handlers) findRelease(r *kit.Request) (*admin.Approval, *release.List, error) {
	a, err := h.Approvals.Show(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, nil, err
	}
	if !r.Session.Principal.MayReview(a) {
		return nil, nil, admin.ErrNoRequest
	}

	_, list, err := h.Releases.Files(r.Context(), a)
	return a, list, err
}

// releasePage is GET /console/releases/{id}, a second address of the request's page.
func (h *Handlers) releasePage(w http.ResponseWriter, r *kit.Request) error {
	a, _, err := h.findRelease(r)
	if err != nil {
		return err
	}
	return h.showRelease(w, r, a, releaseData{})
}

// showRelease renders the page of the request. d has the result of a comparison, if there was one.
func (h *Handlers) showRelease(w http.ResponseWriter, r *kit.Request, a *admin.Approval, d releaseData) error {
	status := http.StatusOK
	if d.Problem != "" {
		status = http.StatusUnprocessableEntity
	}

	requests := &approvals.Handlers{Core: h.Core, Ledger: h.Ledger}
	return requests.ShowRequest(w, r, status, a, "", h.releaseSubject(d))
}

// releaseSubject renders where a release comes from, and its files.
func (h *Handlers) releaseSubject(d releaseData) kit.Subject {
	return func(ctx context.Context, v *kit.View, a *admin.Approval) (template.HTML, error) {
		p, list, err := h.Releases.Files(ctx, a)
		if err != nil { // the list of an old request may have been erased, and officers must still be able to reject
			v.Site.Log.Warn("a release is shown without its files", "request", a.ID, "err", err)
			return bundle.Render("release", "noFiles", v)
		}

		shown := d
		shown.ID = a.ID
		shown.Checks = checksText(v, p)
		shown.MayCheck = approvals.AwaitsVote(v.Session, a, v.Now) && v.Site.Serves(urls.Signing.Release(a.ID))
		if shown.Source, err = h.sourceFacts(ctx, v, p); err != nil {
			return "", err
		}
		if err := h.addFiles(ctx, v, a, p, list, &shown); err != nil {
			return "", err
		}
		return bundle.Render("release", "release", v.With(shown))
	}
}

// sourceFacts says which job asked for a release, and who decides.
func (h *Handlers) sourceFacts(ctx context.Context, v *kit.View, p admin.ReleaseParameters) (facts []sourceFact, _ error) {
	policies, err := h.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	issuer := ""
	for _, login := range workload.LoginsOf(policies) {
		if strings.HasPrefix(p.Requester, "login:"+login.Name+"/") {
			issuer = login.Issuer
		}
	}

	add := func(label string, link signing.Link) {
		if link.Text != "" {
			facts = append(facts, sourceFact{Label: label, Text: kit.Untrusted(link.Text), URL: link.URL, IsHash: label == "source.commit"})
		}
	}

	source := signing.SourceOf(issuer, p.Claims)
	add("connect.repository", source.Repository)
	if source.IsTag {
		add("source.tag", source.Ref)
	} else {
		add("source.ref", source.Ref)
	}
	add("source.commit", source.Commit)
	add("source.run", source.Run)
	if p.Approvers != nil {
		add("connect.approvers", signing.Link{Text: strings.Join(p.Approvers.People, ", ")})
	}
	return facts, nil
}

func (h *Handlers) addFiles(
	ctx context.Context, v *kit.View, a *admin.Approval, p admin.ReleaseParameters, list *release.List, d *releaseData,
) error {
	reviewed, err := h.Releases.Reviewed(ctx, list, v.Session.Officer.Name)
	if err != nil {
		return err
	}

	mismatches, err := h.Releases.Mismatches(ctx, a)
	if err != nil {
		return err
	}
	differs := map[int]bool{}
	for _, m := range mismatches {
		differs[m.Position] = true
		if m.Approver == v.Session.Officer.Name {
			reviewed[m.Position] = false
		}
	}

	d.Files = len(list.Files)

	options := list.Recipe
	d.SigningTime = v.Timestamp(options.Time)
	options.Time = time.Time{}
	for _, choice := range options.Choices() {
		d.Choices = append(d.Choices, kit.Verbatim(choice))
	}

	for i, f := range list.Files {
		state := v.Badge("idle", "signrelease.open")
		switch {
		case reviewed[i]:
			state = v.Badge("ok", "signrelease.checkedByYou")
			d.Checked++
		case p.CheckedBy == audit.CheckedByServer:
			state = v.Badge("ok", "signrelease.checkedByServer")
		}
		if differs[i] {
			state = v.Badge("bad", "signrelease.differs")
		}

		d.Rows = append(d.Rows, fileRow(v, f, state))
		for _, inner := range f.Inside() {
			row := fileRow(v, inner, state)
			row.Inside = true
			d.Rows = append(d.Rows, row)
		}
	}

	if p.CheckedBy == audit.Unchecked { // the requester could state any hash
		for i := range d.Rows {
			d.Rows[i].SHA256 = ""
		}
	}
	return nil
}

func fileRow(v *kit.View, f release.File, state kit.Badge) releaseRow {
	return releaseRow{
		Name:    kit.Verbatim(f.Name),
		Details: kit.Verbatim(f.Details()),
		Format:  kit.Verbatim(v.Label("format.", cmp.Or(f.Format(), "–"))),
		Size:    v.Lang.Text("octets", kit.Thousands(uint64(max(0, f.Size())))),
		SHA256:  hex.EncodeToString(f.SHA256()),
		State:   state,
	}
}

// checkRelease is POST /console/releases/{id}: the server derives the digests from the copies that the approver has chosen.
func (h *Handlers) checkRelease(w http.ResponseWriter, r *kit.Request) error {
	a, list, err := h.findRelease(r)
	if err != nil {
		return err
	}
	if !approvals.AwaitsVote(r.Session, a, r.Site.Now()) {
		return kit.Redirect(w, urls.Approvals.Show(a.ID))
	}

	form, err := kit.ReadUpload(w, r, 0)
	if err != nil {
		return err
	}

	// The request's own time may be over when the files are there.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), kit.UploadTime)
	defer cancel()

	var d releaseData
	comparison := list.Compare()
	for file := form.File; !errors.Is(err, io.EOF); file, err = form.NextFile() {
		if err != nil {
			return err
		}
		if file.Name == "" { // a field in which nothing was chosen
			continue
		}

		err := h.Releases.CompareUpload(comparison, signing.Upload{Body: file.Body, Size: -1, Name: file.Name})
		switch refused := refusal.As(err); {
		case refused != nil:
			d.Problem = cmp.Or(d.Problem, kit.Untrusted(r.Lang.Error(refused)))
		case err != nil:
			return err
		}
	}

	if err := h.Releases.RecordUploads(ctx, a, r.Session.Officer.Name, comparison.Result()); err != nil {
		return err
	}
	for _, name := range comparison.Extra {
		d.Unlisted = append(d.Unlisted, kit.Verbatim(name))
	}

	r.Request = r.WithContext(ctx)
	return h.showRelease(w, r, a, d)
}
