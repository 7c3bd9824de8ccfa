package web_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/labstack/echo/v5"

	"chancery/web"
)

// The deepest policy fits into the request that puts it into force.
func TestReadJSONOfProvisionerWithGroups(t *testing.T) {
	const body = `{"parameters": {"changes": [{"document": {"groups": {"servers": {"names": {"permit": ["srv.lab.internal"]}}}}}]}}`
	r := httptest.NewRequestWithContext(t.Context(), "POST", "/api/v1/approvals", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	var into struct {
		Parameters any `json:"parameters"`
	}
	if err := web.ReadJSON(echo.New().NewContext(r, httptest.NewRecorder()), &into); err != nil {
		t.Error(err)
	}
}
