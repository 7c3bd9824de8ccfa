package ssh

import (
	"cmp"
	"slices"
	"strings"

	"chancery/feature/connect"
	"chancery/sshca"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// explainSetup tells the officers who gets what from an SSH CA.
func explainSetup(v *kit.View, p connect.Parameters) kit.Explanation {
	e := kit.Explanation{Title: v.Lang.Text("connect.ssh.gives", kit.Sanitize(p.Name, 64))}
	warn := func(text string) { e.Affects = append(e.Affects, kit.Verbatim(text)) }
	c, err := sshca.Read(p.Name, p.Provisioner)
	if err != nil {
		warn(v.Lang.Message(err.Error()))
		return e
	}

	for _, s := range c.Signers() {
		for _, r := range s.SortedRoles() {
			parts := append([]string{v.Lang.Message(r.Describe())}, r.Limits()...)
			v.AddRows(&e, "ssh.only."+string(s.Type), strings.Join(parts, "; "))
		}
		key := v.Lang.Text("connect.ssh.existingKey", s.Key)
		if slices.Contains(p.Generate, s.Key) {
			key = v.Lang.Text("connect.newKey", s.Key, cmp.Or(p.Algorithm, sshca.KeyAlgorithm))
		}
		v.AddRows(&e, "connect.key", key)
	}

	if p.ReplacesProvisioner() {
		warn(v.Lang.Text("connect.ssh.replaces", p.Name))
		for _, lack := range c.Lacks() {
			warn(v.Lang.Message(lack))
		}
	}

	for _, warning := range c.Warnings() {
		warn(v.Lang.Message(warning))
	}

	return e
}

func reportSetup(v *kit.View, p connect.Parameters) kit.Outcome {
	return kit.Outcome{
		Text:  v.Lang.Text("connect.ssh.done", kit.Untrusted(p.Name)),
		Links: []kit.ActionLink{{Text: v.Lang.Text("connect.ssh.show"), To: urls.SSH.CAs(), Main: true}},
		Lines: []kit.Snippet{v.Site.Shell.Command("ssh setup --ca " + kit.ShellQuote(p.Name))},
	}
}
