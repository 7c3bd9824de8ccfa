package approve

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/cmd/features"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

// recoveryFile returns a request that nobody has signed yet, and an officer who may.
func recoveryFile() (*requests.SignedApprovalFile, quorum.Officer) {
	userList := quorum.UserList{Quorum: 2}
	for _, name := range []string{"ada", "bob"} {
		userList.Officers = append(userList.Officers, must(must(admin.NewOfficerKey(name)).Officer()))
	}

	text := fmt.Appendf(nil, `{"entries_left": 9, "root": "%064x", "entries_kept": 9, "entries_known": 12, "reason": "a fire"}`, 1)
	parameters := must(quorum.CanonicalParameters(text))
	acts := must(requests.Declared(features.All()).Derive(admin.RecoverLedger, parameters))
	terms := admin.Terms{UserList: userList, UserListDigest: userList.Digest()}
	proposal := must(terms.Draft(admin.RecoverLedger, acts, parameters, quorum.AdminToken, time.Now(), 0).Encode())

	return &requests.SignedApprovalFile{
		Parameters: parameters, SignedApproval: quorum.SignedApproval{Proposal: proposal, UserList: userList},
	}, userList.Officers[0]
}

func TestRequestFileAsEditorsSaveIt(t *testing.T) {
	w, officer := recoveryFile()
	clean := string(must(w.Text()))

	for name, text := range map[string][]byte{
		"clean":        []byte(clean),
		"BOM and CRLF": []byte("\ufeff" + strings.ReplaceAll(clean, "\n", "\r\n")),
		"UTF-16":       must(binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+clean)))),
	} {
		t.Run(name, func(t *testing.T) {
			read, ok := requests.ParseSignedApprovalFile(text)
			if !ok {
				t.Fatal("the file is refused")
			}

			var shown bytes.Buffer
			expect.Outcome(t, "showPart", showPart(&shown, "recovery.json", read, officer), "")
			expect.Contains(t, "what the officer reads", shown.String(), "a fire")
		})
	}
}

func TestRequestFileWithAThirdRequestIsRefused(t *testing.T) {
	w, _ := recoveryFile()
	w.Replacement = &requests.SignedApprovalFile{Replacement: &requests.SignedApprovalFile{}}
	_, ok := requests.ParseSignedApprovalFile(must(w.Text()))
	expect.Equal(t, "the file is accepted", ok, false)
}

// Whatever a file holds, an officer is shown only parameters that the signature covers, and nothing that a terminal would obey.
func FuzzRequestFile(f *testing.F) {
	w, officer := recoveryFile()
	f.Add(must(w.Text()))

	f.Fuzz(func(t *testing.T, text []byte) {
		read, ok := requests.ParseSignedApprovalFile(text)
		if !ok {
			return
		}

		for _, part := range read.Parts() {
			// Each process of the fuzzer has its own keys, so the signer is taken from the file.
			signer, listed := part.SignedApproval.UserList.Officer(officer.Name)
			var shown bytes.Buffer
			if !listed || showPart(&shown, "recovery.json", part, signer) != nil {
				continue
			}

			signed := must(quorum.DecodeProposal(part.SignedApproval.Proposal)).Parameters
			parameters := must(quorum.CanonicalParameters(part.Parameters))
			expect.Equal(t, "the digest of the parameters", quorum.ParametersDigest(parameters), signed)
			expect.Lacks(t, "what the officer reads", shown.String(), "\x1b")
		}
	})
}
