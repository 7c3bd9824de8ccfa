package endpoints

import (
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/api/rbac"
	"chancery/ca/endpoint"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// addPage is GET /console/endpoints/add.
func addPage(w http.ResponseWriter, r *kit.Request) error {
	return bundle.Show(w, http.StatusOK, "add", r.View("endpoints", "endpoints.add", nil))
}

// add is POST of the same path.
func (pg *Handlers) add(w http.ResponseWriter, r *kit.Request) error {
	list, err := pg.listed(r.Context())
	if err != nil {
		return err
	}

	v := r.View("endpoints", "endpoints.add", nil)
	added, valid := readEndpoint(v)
	if !valid {
		return bundle.Show(w, http.StatusUnprocessableEntity, "add", v)
	}

	// Reading the whole list again drops a repetition, and keeps to the limit of its length.
	list, err = endpoint.Parse([]byte(asText(append(list, added))))
	if err != nil {
		v.Reject("host", v.Lang.Message(err.Error()))
		return bundle.Show(w, http.StatusUnprocessableEntity, "add", v)
	}

	return pg.replace(w, r, list)
}

// readEndpoint reads the form, and rejects the first field that is wrong.
func readEndpoint(v *kit.View) (e endpoint.Endpoint, valid bool) {
	port := strings.TrimSpace(v.Sent("port"))
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		v.Reject("port", v.Lang.Text("endpoints.badPort"))
		return e, false
	}

	address := net.JoinHostPort(strings.Trim(v.Sent("host"), " []"), port)
	if _, valid := parseOne(address); !valid {
		v.Reject("host", v.Lang.Text("endpoints.badHost"))
		return e, false
	}

	e, valid = parseOne(address + " " + v.Sent("server_name"))
	if !valid {
		v.Reject("server_name", v.Lang.Text("endpoints.badHost"))
	}
	return e, valid
}

// parseOne reads one line of a list. A field has no comments, and no further lines.
func parseOne(line string) (e endpoint.Endpoint, valid bool) {
	list, err := endpoint.Parse([]byte(line))
	if err != nil || len(list) != 1 || strings.ContainsAny(line, "#\r\n") {
		return e, false
	}
	return list[0], true
}

// idOf names an endpoint in a URL.
func idOf(e endpoint.Endpoint) string {
	sum := sha256.Sum256([]byte(e.String()))
	return hex.EncodeToString(sum[:8])
}

// find returns the list, and the place in it of the endpoint that the path names.
func (pg *Handlers) find(r *kit.Request) (list []endpoint.Endpoint, at int, err error) {
	list, err = pg.listed(r.Context())
	if err != nil {
		return nil, 0, err
	}

	at = slices.IndexFunc(list, func(e endpoint.Endpoint) bool { return idOf(e) == r.PathValue("id") })
	if at < 0 {
		return nil, 0, kit.ErrNotFound
	}
	return list, at, nil
}

func (pg *Handlers) removeForm() kit.Form {
	return kit.Form{
		Path: "/console/endpoints/{id}/remove", Permission: rbac.WritePolicies, StepUp: true,
		Page: "endpoints", Parent: urls.Endpoints.List(), ParentName: "endpoints.title",
		Title: "endpoints.remove", Lead: "endpoints.remove.lead", ButtonID: "remove", Danger: true,
		Prepare: pg.prepareRemove, Submit: pg.remove,
	}
}

func (pg *Handlers) prepareRemove(r *kit.Request, _ *kit.View, page *kit.FormPage) error {
	list, at, err := pg.find(r)
	if err != nil {
		return err
	}

	page.ID = kit.Untrusted(list[at].String())
	return nil
}

func (pg *Handlers) remove(w http.ResponseWriter, r *kit.Request) error {
	list, at, err := pg.find(r)
	if err != nil {
		return err
	}
	return pg.replace(w, r, slices.Delete(list, at, at+1))
}
