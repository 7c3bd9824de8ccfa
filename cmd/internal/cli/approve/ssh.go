package approve

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
	"chancery/sshca"
)

// explainSSH says in words what a pending request for an SSH CA does. It reads only what officers sign.
func (a *Proposal) explainSSH(w io.Writer) {
	if a.Action != admin.ConnectProgram || a.State != admin.Pending {
		return
	}
	p, err := requests.DecodeParameters[requests.ConnectParameters](a.Parameters)
	if err != nil || p.Use != requests.SSH {
		return
	}
	say := func(label, format string, args ...any) {
		fmt.Fprintf(w, "%-10s %s\n", label, plaintext.Visible(fmt.Sprintf(format, args...)))
	}
	c, err := sshca.Read(p.Name, p.Provisioner)
	if err != nil {
		say("warning", "this version cannot read the SSH CA: %v", err)
		return
	}
	for _, s := range c.Signers() {
		for _, r := range s.SortedRoles() {
			say("means", "%s", strings.Join(append([]string{r.Describe()}, r.Limits()...), "; "))
		}
		if slices.Contains(p.Generate, s.Key) {
			say("means", "key %s is generated", s.Key)
		} else {
			say("means", "it signs with the existing key %s, so every machine that trusts this key accepts its certificates", s.Key)
		}
	}
	if p.Replaces != 0 && !p.Unchanged {
		say("warning", "it replaces SSH CA %s of entry %d, whose roles end unless they are listed above", p.Name, p.Replaces)
		for _, lack := range c.Lacks() {
			say("warning", "%s", lack)
		}
	}
	for _, warning := range c.Warnings() {
		say("warning", "%s", warning)
	}
}
