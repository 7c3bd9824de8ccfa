package signer

import (
	"fmt"
	"path/filepath"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

func TestRemovingAnOfficerDuringAReleaseIsNoIntrusion(t *testing.T) {
	t.Parallel()
	p := site.NewWithSigner(t)
	p.Found()

	carol := filepath.Join(p.Dir, "carol.pem")
	program.Must(t, nil, p.Bin, "people", "new-key", "carol", "--out", carol)
	act(p, "people", "add", "carol", "--public-key", carol+".pub", "--role", "crypto-officer")
	p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
	act(p, apply(p, "signing/release", `{"approval": true, "checked": false}`)...)

	const files = 200
	for i := range files {
		p.Write(fmt.Sprintf("dist/%d.txt", i), fmt.Sprint(i))
	}
	id, collect := askToSign(p, "sign", filepath.Join(p.Dir, "dist"), "--key", "release", "--detached")
	expect.Equal(t, "the release", p.Approve(id).State, "done")
	later, collectLater := askToSign(p, "sign", p.Write("later.txt", "later"), "--key", "release")
	expect.Equal(t, "a release that begins later", p.Approve(later).State, "done")

	removal := ask(p, "people", "remove", "carol")
	p.Run(0, append([]string{"approve", "sign", removal}, as(p, "alice")...)...)
	signed := make(chan string)
	go func() {
		out, _ := p.Try(collect...)
		signed <- out
	}()
	p.Run(0, append([]string{"approve", "sign", removal}, as(p, "bob")...)...)

	expect.Contains(t, "the release", <-signed, fmt.Sprintf("Signed %d files", files))
	p.Run(0, collectLater...)
	p.Signer(0, "status")
	asRoot(p, 0, "audit", "verify")
}
