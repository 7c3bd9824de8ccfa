package signing

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"net/http"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/signing/signapi"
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

// releaseData is the page of a release's files.
type releaseData struct {
	ID       string
	Checks   string // who checks the files, in a sentence
	Choices  []kit.Verbatim
	Rows     []releaseRow
	MayCheck bool
	Checked  int
	Files    int
	Unlisted []kit.Verbatim // the files that were just sent and are not in the request
	Problem  kit.Untrusted

	Mismatches []kit.Verbatim // in sentences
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

// openRelease is a request with its files.
type openRelease struct {
	request    *admin.Approval
	parameters admin.ReleaseParameters
	list       *release.List
}

// findRelease reads the request in the path, if the user may see it.
func (pg *Handlers) findRelease(r *kit.Request) (o openRelease, err error) {
	if o.request, err = pg.Approvals.Show(r.Context(), r.PathValue("id")); err != nil {
		return o, err
	}
	if !r.Session.Principal.MayReview(o.request) {
		return o, admin.ErrNoRequest
	}

	o.parameters, o.list, err = pg.Releases.Files(r.Context(), o.request)
	return o, err
}

// releasePage is GET /console/releases/{id}.
func (pg *Handlers) releasePage(w http.ResponseWriter, r *kit.Request) error {
	o, err := pg.findRelease(r)
	if err != nil {
		return err
	}
	return pg.showRelease(r.Context(), w, r, o, releaseData{})
}

func (pg *Handlers) showRelease(ctx context.Context, w http.ResponseWriter, r *kit.Request, o openRelease, d releaseData) error {
	reviewed, err := pg.Releases.Reviewed(ctx, o.list, r.Session.Officer.Name)
	if err != nil {
		return err
	}

	mismatches, err := pg.Releases.Mismatches(ctx, o.request)
	if err != nil {
		return err
	}
	differs := map[int]bool{}
	for _, m := range mismatches {
		differs[m.Position] = true
		if m.Approver == r.Session.Officer.Name {
			reviewed[m.Position] = false
		}
	}

	v := r.View("approvals", "signrelease.title", nil)
	d.Mismatches = approvals.DescribeMismatches(v, mismatches)
	d.ID = o.request.ID
	d.Checks = checksText(v, o.parameters)
	d.MayCheck = approvals.AwaitsVote(r.Session, o.request, v.Now)
	d.Files = len(o.list.Files)
	for _, choice := range o.list.Recipe.Choices() {
		d.Choices = append(d.Choices, kit.Verbatim(choice))
	}

	for i, f := range o.list.Files {
		state := v.Badge("warn", "signrelease.open")
		switch {
		case reviewed[i]:
			state = v.Badge("ok", "signrelease.checkedByYou")
			d.Checked++
		case o.parameters.CheckedBy == audit.CheckedByServer:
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

	status := http.StatusOK
	if d.Problem != "" {
		status = http.StatusUnprocessableEntity
	}

	v.SetEquivalent("approve show "+d.ID, signapi.ShowRelease.For(d.ID).Path)
	v.Data = d
	return bundle.Show(w, status, "release", v)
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
func (pg *Handlers) checkRelease(w http.ResponseWriter, r *kit.Request) error {
	o, err := pg.findRelease(r)
	if err != nil {
		return err
	}
	if !approvals.AwaitsVote(r.Session, o.request, r.Site.Now()) {
		return kit.Redirect(w, urls.Approvals.Show(o.request.ID))
	}

	form, err := kit.ReadUpload(w, r, 0)
	if err != nil {
		return err
	}

	// The request's own time may be over when the files are there.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), kit.UploadTime)
	defer cancel()

	var d releaseData
	comparison := o.list.Compare()
	for file := form.File; !errors.Is(err, io.EOF); file, err = form.NextFile() {
		if err != nil {
			return err
		}
		if file.Name == "" { // a field in which nothing was chosen
			continue
		}

		err := pg.Releases.CompareUpload(comparison, signing.Upload{Body: file.Body, Size: -1, Name: file.Name})
		switch refused := refusal.As(err); {
		case refused != nil:
			d.Problem = cmp.Or(d.Problem, kit.Untrusted(r.Lang.Refusal(refused)))
		case err != nil:
			return err
		}
	}

	if err := pg.Releases.RecordUploads(ctx, o.request, r.Session.Officer.Name, comparison.Result()); err != nil {
		return err
	}
	for _, name := range comparison.Extra {
		d.Unlisted = append(d.Unlisted, kit.Verbatim(name))
	}
	return pg.showRelease(ctx, w, r, o, d)
}
