package site

import (
	"path/filepath"
	"testing"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
)

// voteAsDevOfficers has the two officers of development mode approve a request.
func (s *Site) voteAsDevOfficers(t testing.TB, id string) {
	t.Helper()
	s.vote(t, id, filepath.Join(s.Dir, "officers"), "officer-1", "officer-2")
}

// vote has officers approve a request with their keys in a folder. It uses the API, because a command for each vote would be a
// large part of the tests' CPU time. TestApprove tests the command.
func (s *Site) vote(t testing.TB, id, keys string, officers ...string) {
	t.Helper()
	client := s.Client()
	defer client.CloseIdleConnections()

	var request adminapi.Approval
	if _, err := s.API(client, s.Token(), "GET", "/api/v1/approvals/"+id, nil, &request); err != nil {
		t.Fatal(err)
	}

	for _, name := range officers {
		key, err := admin.LoadOfficerKey(name, filepath.Join(keys, name+".pem"))
		if err != nil {
			t.Fatal(err)
		}

		signature := must1(key.SignVote(quorum.Approve, request.Proposal))
		vote := adminapi.VoteRequest{Officer: name, Decision: quorum.Approve.String(), Signature: signature}
		if _, err := s.API(client, s.Token(), "POST", "/api/v1/approvals/"+id+"/votes", vote, nil); err != nil {
			t.Fatalf("the vote of %s: %v", name, err)
		}
	}
}
