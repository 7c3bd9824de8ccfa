package main

import (
	"fmt"
	"io"

	"chancery/verifier/check"
)

func show(out io.Writer, r result) {
	fmt.Fprintf(out, "audit log    %s\nid           %s\n", printable(r.Origin), r.Ledger)
	fmt.Fprintf(out, "entries      %d, which together have the hash %s; the last is from %s\n",
		r.Size, r.Root, r.Last.Format("2006-01-02 15:04:05 MST"))
	if r.From > 0 {
		fmt.Fprintf(out, "             %d of them were verified before\n", r.From)
	}

	fmt.Fprintf(out, "operations   %d uses of keys, each recorded before it began: "+
		"%d completed, %d failed, %d interrupted, %d in progress\n",
		r.Intents, r.Done, r.Failed, r.Orphans, r.Open)
	if r.Orphans > 0 {
		fmt.Fprintln(out, "             an interrupted operation may have signed, as before a crash; "+
			"nobody got its result, and such a certificate is revoked")
	}
	if r.Uses > 0 {
		fmt.Fprintf(out, "batches      requests to encrypt, decrypt or sign: %d; each batch of them is one operation\n", r.Uses)
	}
	fmt.Fprintf(out, "certificates %d issued and %d revoked, each as the audit log records it\n", r.Certificates, r.Revocations)
	fmt.Fprintf(out, "CRLs         %d, each with every revocation that it must list\n", r.CRLs)
	fmt.Fprintf(out, "approvals    %d approved requests, each with enough valid signatures of officers\n", r.Grants)
	if r.Evidence > 0 {
		fmt.Fprintf(out, "evidence     the stored grounds of %d uses, such as ACME validations, are unchanged\n", r.Evidence)
	}
	if r.Openings > 0 {
		fmt.Fprintf(out, "privacy      %d personal values, such as client addresses, are unchanged\n", r.Openings)
	}

	if hashes := r.Hashes; hashes.Checked+hashes.Stated > 0 {
		fmt.Fprintf(out, "file hashes  of signed files: %d checked by somebody besides the requester, %d only stated by the requester\n",
			hashes.Checked, hashes.Stated)
	}

	fmt.Fprintf(out, "checkpoints  %d from earlier times, all signed and consistent with the newest\n", r.Checkpoints)
	showCosignatures(out, r.Cosigned)
	for _, f := range r.Files {
		fmt.Fprintf(out, "recorded     %s by entry %d\n", printable(f.Name), f.Index)
		if f.Checked != "" {
			fmt.Fprintf(out, "             the hash of the signed file was checked by: %s\n", printable(f.Checked))
		}
	}
	if r.Succeeds != "" {
		fmt.Fprintf(out, "restored     from the audit log %s; compare that ID with your records\n", r.Succeeds)
	}

	for _, x := range r.Recoveries {
		loss := "no known entry was lost"
		if x.Known > x.Kept { // Known is a size, not an index
			loss = fmt.Sprintf("the former entries %d to %d were lost", x.Kept, x.Known-1)
		}
		fmt.Fprintf(out, "recovery     at entry %d the officers recovered the audit log, and %s: %s\n", x.Entry, loss, printable(x.Why))
	}

	for _, x := range r.Replaced {
		showReplacement(out, x)
	}
	for _, x := range r.Exported {
		fmt.Fprintf(out, "exported     key %s at entry %d: the audit log does not see what that copy does\n", printable(x.Key), x.Entry)
	}
	if r.Backward > 0 {
		fmt.Fprintf(out, "note         the clock went back %d times, so only the numbers of the entries give their order\n", r.Backward)
	}

	if r.Period != nil {
		showPeriod(out, r.Period)
	}
	for _, n := range r.Notes {
		fmt.Fprintf(out, "note         %s\n", n)
	}
	fmt.Fprintln(out, "OK")
}

func showReplacement(out io.Writer, r check.Replacement) {
	fmt.Fprintf(out, "replacement  at entry %d the officers replaced lost HSMs and named checkpoint key %s\n", r.Entry, r.Key)
}
