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

func (h *Handlers) addForm() kit.Form {
	return kit.Form{
		Path: "/console/endpoints/add", Permission: rbac.WritePolicies, StepUp: true,
		Page: "endpoints", Parent: urls.Endpoints.List(), ParentName: "endpoints.title",
		Title: "endpoints.add", Button: "endpoints.save", ButtonID: "save",
		Inputs: []kit.Input{
			{Name: "host", Label: "endpoints.host", Example: "www.example.internal", Required: true, MaxLength: 253},
			{Name: "port", Label: "endpoints.port", Type: kit.Number, Value: "443", Required: true, MaxLength: 5},
			{Name: "server_name", Label: "endpoints.serverName", MaxLength: 253},
		},
		Prepare: func(_ *kit.Request, v *kit.View, page *kit.FormPage) error {
			page.Alternatives = []kit.ActionLink{{ID: "edit", Text: v.Lang.Text("endpoints.many"), To: urls.Endpoints.Edit()}}
			return nil
		},
		Submit: h.add,
	}
}

func (h *Handlers) add(w http.ResponseWriter, r *kit.Request) error {
	list, err := h.listed(r.Context())
	if err != nil {
		return err
	}
	added, err := readEndpoint(r)
	if err != nil {
		return err
	}

	// Reading the whole list again drops a repetition, and keeps to the limit of its length.
	list, err = endpoint.Parse([]byte(asText(append(list, added))))
	if err != nil {
		return r.Blame("host", kit.InvalidRequest(err))
	}

	return h.replace(w, r, list)
}

// readEndpoint reads the form, and rejects the first field that is wrong.
func readEndpoint(r *kit.Request) (e endpoint.Endpoint, err error) {
	port := strings.TrimSpace(r.Fields.Get("port"))
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return e, r.Reject("port", "endpoints.badPort")
	}

	address := net.JoinHostPort(strings.Trim(r.Fields.Get("host"), " []"), port)
	if _, valid := parseOne(address); !valid {
		return e, r.Reject("host", "endpoints.badHost")
	}

	e, valid := parseOne(address + " " + r.Fields.Get("server_name"))
	if !valid {
		return e, r.Reject("server_name", "endpoints.badHost")
	}
	return e, nil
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
func (h *Handlers) find(r *kit.Request) (list []endpoint.Endpoint, at int, err error) {
	list, err = h.listed(r.Context())
	if err != nil {
		return nil, 0, err
	}

	at = slices.IndexFunc(list, func(e endpoint.Endpoint) bool { return idOf(e) == r.PathValue("id") })
	if at < 0 {
		return nil, 0, kit.ErrNotFound
	}
	return list, at, nil
}

func (h *Handlers) removeForm() kit.Form {
	return kit.Form{
		Path: "/console/endpoints/{id}/remove", Permission: rbac.WritePolicies, StepUp: true,
		Page: "endpoints", Parent: urls.Endpoints.List(), ParentName: "endpoints.title",
		Title: "endpoints.remove", Lead: "endpoints.remove.lead", ButtonID: "remove", Danger: true,
		Prepare: h.prepareRemove, Submit: h.remove,
	}
}

func (h *Handlers) prepareRemove(r *kit.Request, _ *kit.View, page *kit.FormPage) error {
	list, at, err := h.find(r)
	if err != nil {
		return err
	}

	page.ID = kit.Untrusted(list[at].String())
	return nil
}

func (h *Handlers) remove(w http.ResponseWriter, r *kit.Request) error {
	list, at, err := h.find(r)
	if err != nil {
		return err
	}
	return h.replace(w, r, slices.Delete(list, at, at+1))
}
