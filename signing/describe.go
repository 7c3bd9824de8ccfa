package signing

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/requesters"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/signing/release"
)

// describeOrder tells what is signed. Nobody has checked the file of a single signature.
func describeOrder(o Order) request.Description {
	s := o.Statement
	format := phrase.Term{Set: "format.", Code: s.Format}
	signed := phrase.Of("the %s digest %s, as the format %s", s.Hash, hex.EncodeToString(s.Digest), format)

	d := request.Reversible(phrase.Of("sign a file with the key %s", o.Key), signatureIsTrusted(o.Key))
	d.Heading = phrase.Of("File to sign")
	d.Rows = []request.Row{
		request.Fact("Digest that is signed", signed),
		request.Fact("Signing key", o.Key),
		request.Fact("Requested by", requesters.InWords(o.Requester)),
	}
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		d.Rows = append(d.Rows, request.Row{Label: phrase.Of("%s", name), Value: phrase.Of("%s", s.Fields[name])}.Stated())
	}

	d.Rows = append(d.Rows, claimRows(o.Claims)...)
	d.Rows = append(d.Rows, approvesDigests())
	return d
}

// describeRelease says what is known about the files. Whatever shows the request lists them beside this text.
func describeRelease(p admin.ReleaseParameters) request.Description {
	d := request.Reversible(phrase.Of("sign a release with the key %s", p.Key),
		phrase.Count(p.Signatures, "This allows %s signature.", "This allows %s signatures."), signatureIsTrusted(p.Key))
	d.Heading = phrase.Of("Release files")

	d.Rows = checkRows(p.CheckedBy)
	if p.Approvers != nil {
		panel := phrase.Of("%s of %s", p.Approvers.Need, strings.Join(p.Approvers.People, ", "))
		d.Rows = append(d.Rows, request.Fact("Approvers", panel))
	}

	d.Rows = append(d.Rows, timestampRow(p.Timestamp))
	d.Rows = append(d.Rows, claimRows(p.Claims)...)
	return d
}

// checkRows say who compares the files with their hashes.
func checkRows(by audit.CheckedBy) []request.Row {
	switch by {
	case audit.CheckedByServer:
		byServer := phrase.Of("by the server, which has seen each file. Compare the SHA-256 with sha256sum.")
		return []request.Row{request.Fact("Checked", byServer)}

	case audit.CheckedByApprovers:
		byApprovers := phrase.Of("by each approver: approve with --file and your own copy of the files.")
		return []request.Row{request.Fact("Checked", byApprovers)}
	}

	return []request.Row{approvesDigests()}
}

// approvesDigests stands where a file's hash would be. The requester could state the hash of one file, and have another file signed.
func approvesDigests() request.Row {
	return request.Warning("nobody has checked from which files the digests come. Approve with --file to check them.")
}

func signatureIsTrusted(key string) phrase.Phrase {
	return phrase.Of("Anyone who trusts the key “%s” will accept the signed files. A signature cannot be undone.", key)
}

func timestampRow(hasTimestamp bool) request.Row {
	if hasTimestamp {
		return request.Fact("Timestamp", phrase.Of("Yes"))
	}
	return request.Fact("Timestamp", phrase.Of("No"))
}

// claimRows has the claims of a requester's token, for which its issuer vouches.
func claimRows(claims map[string]string) (rows []request.Row) {
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		rows = append(rows, request.Row{Label: phrase.Of("Claim %s", name), Value: phrase.Of("%s", claims[name])}.Detail())
	}
	return rows
}

// RequestSource has the keys and files to which requests refer; *Signer implements it.
type RequestSource interface {
	List(ctx context.Context) ([]KeyView, error)
	ReleaseFiles(ctx context.Context, listHash string) (*release.List, error)
}

// ReleaseFiles returns the list of files that has a hash, in hex.
func (s *Signer) ReleaseFiles(ctx context.Context, listHash string) (*release.List, error) {
	list, err := s.loadList(ctx, listHash)
	if err != nil {
		return nil, err
	}
	return list.List, nil
}

// Assessors returns what a server adds to the descriptions of requests for signatures.
func Assessors(source RequestSource) map[string]request.Assessor {
	a := assessor{source}
	return map[string]request.Assessor{SignFile.Name: SignFile.Assessor(a.order), SignRelease.Name: SignRelease.Assessor(a.release)}
}

type assessor struct{ RequestSource }

// order says whether the signature gets a timestamp, which the policy of the key can require whatever the request says.
func (a assessor) order(ctx context.Context, _ request.Viewer, o Order) (request.Assessment, error) {
	keys, err := a.List(ctx)
	if err != nil {
		return request.Assessment{}, err
	}

	isGiven := slices.ContainsFunc(keys, func(k KeyView) bool {
		byDefault := !o.NoStamp && slices.Contains(k.Timestamps, o.Statement.Format)
		return k.Name == o.Key && (byDefault || k.Policy.requiresStamp(o))
	})
	return request.Assessment{Rows: []request.Row{timestampRow(o.Stamp || isGiven)}}, nil
}

// release names the first files, and gives the SHA-256 of each file of a small release, for the approver to compare.
func (a assessor) release(ctx context.Context, _ request.Viewer, p admin.ReleaseParameters) (out request.Assessment, _ error) {
	const maxHashes = 3

	list, err := a.ReleaseFiles(ctx, p.List)
	if err != nil { // the list of an old request may have been erased, and the general title is true as well
		return out, nil
	}

	var names []phrase.Phrase
	for _, f := range list.Files {
		names = append(names, phrase.Of("“%s”", f.Name))
	}
	out.Title = phrase.Of("sign %s with the key %s", phrase.List(names), p.Key)
	if len(list.Files) > maxHashes || p.CheckedBy == audit.Unchecked {
		return out, nil
	}

	for _, f := range list.Files {
		row := request.Row{Label: phrase.Of("SHA-256 of %s", f.Name), Value: phrase.Of("%s", hex.EncodeToString(f.SHA256()))}
		if p.CheckedBy != audit.CheckedByServer {
			row = row.Stated()
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}
