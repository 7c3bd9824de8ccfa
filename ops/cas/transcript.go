package cas

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/dn"
	"chancery/internal/plaintext"
)

// Transcript is the record of a ceremony for users who were not there. It is self-verifying: the officers' signatures appear in it, and
// each entry comes with its proof against a checkpoint that the HSMs signed.
type Transcript struct {
	Title    string          `json:"ceremony"`
	File     string          `json:"file"`
	SHA256   string          `json:"file_sha256"`
	Genesis  string          `json:"genesis"`                  // proof of entry 0, which names the audit log's keys (C2SP tlog-proof)
	Officers quorum.UserList `json:"officers"`                 // in force when the ceremony ended
	Since    string          `json:"officers_since,omitempty"` // proof of the entry that put them into force; absent: entry 0 did

	Replacement *admin.Replacement `json:"replacement,omitempty"` // of lost HSMs, which names a later key

	Steps []TranscriptStep `json:"steps"`
}

// TranscriptStep is one step of a ceremony with its approvals and proofs.
type TranscriptStep struct {
	What           string                 `json:"what"`
	ID             string                 `json:"proposal"`
	Parameters     json.RawMessage        `json:"parameters"`
	SignedApproval *quorum.SignedApproval `json:"warrant"`               // the proposal with the officers' signatures
	Asked          string                 `json:"asked"`                 // proof of its entry
	Certificate    string                 `json:"certificate,omitempty"` // PEM
	Issued         string                 `json:"issued,omitempty"`      // proof of the certificate's entry
}

// Verify checks everything from the bytes alone and writes the transcript in human-readable form.
func (t *Transcript) Verify(w io.Writer, ledger string) error {
	zero, err := leafIn(t.Genesis)
	if err != nil {
		return err
	}

	genesis, origin, keys, err := audit.OpenGenesis(zero)
	if err != nil {
		return err
	}
	if ledger != "" && ledger != hex.EncodeToString(genesis.Ledger[:]) {
		return fmt.Errorf("it belongs to audit log %x, not to %s", genesis.Ledger, plaintext.Visible(ledger))
	}

	var replaced string
	if t.Replacement != nil {
		named, err := t.Replacement.Open(genesis)
		if err != nil {
			return err
		}
		keys, replaced = append(keys, named.SPKI), fmt.Sprintf("HSMs replaced %s\n", named)
	}

	open := func(proof string) (audit.Proven, error) { return audit.OpenProof([]byte(proof), origin, keys) }
	if _, err := open(t.Genesis); err != nil {
		return err
	}

	first, _ := genesis.Hash(audit.TagRoster)
	if digest := t.Officers.Digest(); digest != first {
		p, err := open(t.Since)
		if err != nil {
			return fmt.Errorf("the officers: %w", err)
		}
		if named, _ := p.Leaf.Hash(audit.TagRoster); p.Leaf.Op != audit.OpUserList || named != digest {
			return errors.New("the officers do not match the entry that recorded their list of users")
		}
	}

	sum := sha256.Sum256([]byte(t.File))
	if hex.EncodeToString(sum[:]) != t.SHA256 {
		return errors.New("the file does not match its SHA-256")
	}

	fmt.Fprintf(w, "%s\n\naudit log ID  %x\nfile SHA-256  %s\nquorum        %d officers\n%s",
		plaintext.Visible(t.Title), genesis.Ledger, t.SHA256, t.Officers.Quorum, replaced)

	for i, s := range t.Steps {
		fmt.Fprintf(w, "\nstep %d        %s\n", i+1, plaintext.Visible(s.What))
		if err := s.verify(w, genesis.Ledger, t, open); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}

	fmt.Fprintf(w, "\nOK: each step was signed by the officers and is recorded in the audit log.\n\nfile\n\n%s\n", VisibleLines(t.File))
	return nil
}

func (s *TranscriptStep) verify(w io.Writer, ledger audit.LedgerID, t *Transcript, open func(string) (audit.Proven, error)) error {
	if s.SignedApproval != nil {
		p, err := quorum.DecodeProposal(s.SignedApproval.Proposal)
		if err != nil {
			return err
		}
		acts, _, err := s.SignedApproval.Check(ledger, t.Officers.Digest(), p.NotBefore)
		if err != nil {
			return err
		}

		parameters, err := quorum.CanonicalParameters(s.Parameters)
		if err != nil || quorum.ParametersDigest(parameters) != p.Parameters {
			return errors.New("the parameters are not those that the officers signed")
		}

		var why admin.Why
		if json.Unmarshal(s.Parameters, &why) != nil || !strings.Contains(why.Reason, t.SHA256) {
			return errors.New("the officers signed a step of another file")
		}

		asked, err := open(s.Asked)
		if err != nil {
			return err
		}
		if raw, _ := asked.Leaf.Get(audit.TagProposal); !bytes.Equal(raw, s.SignedApproval.Proposal) {
			return errors.New("the audit log entry records a different request")
		}

		fmt.Fprintf(w, "proposal      %s, entry %d\n", plaintext.Visible(s.ID), asked.Index)
		for _, act := range acts {
			fmt.Fprintf(w, "act           %s\n", plaintext.Visible(act))
		}
		for _, v := range s.SignedApproval.Votes {
			fmt.Fprintf(w, "signed by     %s\n", plaintext.Visible(v.Officer))
		}
	}

	if s.Certificate == "" {
		return nil
	}

	cert, err := ParseCertificate(s.Certificate)
	if err != nil {
		return err
	}

	sum := sha256.Sum256(cert.Raw)
	issued, err := open(s.Issued)
	if err != nil {
		return err
	}
	if artefact, _ := issued.Leaf.Hash(audit.TagArtefact); issued.Leaf.Kind != audit.KindDone || artefact != sum {
		return errors.New("the certificate is not the one that its entry records")
	}

	fmt.Fprintf(w, "certificate   %s\n              SHA-256 %x\n              until %s, entry %d\n",
		plaintext.Visible(dn.Text(cert.RawSubject)), sum, cert.NotAfter.UTC().Format(time.RFC3339), issued.Index)
	return nil
}

// leafIn extracts the entry from a proof, unchecked.
func leafIn(proof string) ([]byte, error) {
	for line := range strings.Lines(proof) {
		if text, ok := strings.CutPrefix(line, "extra "); ok {
			return base64.StdEncoding.Strict().DecodeString(strings.TrimSuffix(text, "\n"))
		}
	}
	return nil, errors.New("the proof holds no entry")
}

// VisibleLines escapes untrusted multi-line text for a terminal.
func VisibleLines(text string) string {
	var out []string
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		out = append(out, "  "+plaintext.Visible(line))
	}
	return strings.Join(out, "\n")
}
