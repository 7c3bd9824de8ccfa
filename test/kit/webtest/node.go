package webtest

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"chancery/api"
	"chancery/ops/health"
)

// fakeNode has one setting and one notification target.
type fakeNode struct{}

func (fakeNode) Status(context.Context) api.Status {
	now := time.Unix(1790000000, 0)
	return health.Evaluate(&health.Facts{Now: now, Node: "n", HTTPS: &x509.Certificate{NotAfter: now}}).Status()
}

func (fakeNode) Settings() api.Settings {
	return api.Settings{
		Version: "1", Node: "n", Started: time.Unix(1790000000, 0).UTC(),
		Values: []api.Setting{{Key: "node_id", Value: "n", Source: "chancery.yaml, line 3"}}, Notices: []string{"ops"},
	}
}

func (fakeNode) TestNotification(_ context.Context, target string) (bool, error) {
	if target == "away" {
		return true, errors.New("no route to host")
	}
	return target == "ops", nil
}
