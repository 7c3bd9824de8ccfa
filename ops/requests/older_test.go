package requests_test

import (
	"context"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

// oneNode is another running node, given by the newest migration that it announces.
type oneNode int64

func (n oneNode) OlderNodes(ctx context.Context) (int, error) { return n.NodesBelow(ctx, 290) }

func (n oneNode) NodesBelow(_ context.Context, migration int64) (int, error) {
	if int64(n) < migration {
		return 1, nil
	}
	return 0, nil
}

func TestRequestsBesideOlderNodes(t *testing.T) {
	const v020, v030, v040, current = oneNode(0), oneNode(200), oneNode(281), oneNode(290)
	for _, c := range []struct {
		action, parameters string
		needs              oneNode
	}{
		{admin.GenerateKey, `{"name":"k","purpose":"code","algorithm":"P-256","reason":"x"}`, v020},
		{quorum.ChangeUserList, `{"roster":{"officers":[{"name":"ada","roles":[{"role":"auditor"}]}]}}`, v020},
		{admin.RevokeIssuer, `{"name":"issuing","cause":"cACompromise"}`, v020},
		{admin.IssueCertificate, `{"profile":"p"}`, v020},
		{admin.GenerateKey, `{"name":"k","purpose":"ssh-user","algorithm":"P-256"}`, v030},
		{admin.MakeIssuer, `{"name":"pq","algorithm":"ML-DSA-65"}`, v030},
		{quorum.ChangeUserList, `{"roster":{"officers":[{"name":"ada","roles":[{"role":"enroller"}]}]}}`, v030},
		{admin.RevokeIssuer, `{"name":"partner","serials":["01"]}`, v030},
		{admin.RotateIssuer, `{"name":"issuing"}`, current},
		{admin.RenewServiceAccounts, `{"machines":[]}`, v030},
		{admin.IssueCertificate, `{"profile":"p","lifetime":"1d"}`, v040},
		{admin.SignRelease, `{"key":"k"}`, v040},
		{admin.ChangePolicy, `{"changes":[]}`, current},
		{admin.ConnectProgram, `{}`, current},
		{"an action that is added later", `{}`, current},
	} {
		for name, node := range map[string]oneNode{"0.2.0": v020, "0.3.0": v030, "0.4.0": v040, "this version": current} {
			reason := ""
			if node < c.needs {
				reason = "an older version of Chancery runs on 1 of the nodes"
			}
			err := requests.CheckOlderNodes(t.Context(), node, c.action, []byte(c.parameters))
			expect.Outcome(t, c.action+" "+c.parameters+" beside "+name, err, reason)
		}
	}
}
