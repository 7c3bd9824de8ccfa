package interop

import (
	"strings"
	"testing"

	"chancery/test/kit/site"
)

// restarts has one nginx keep its key across agents that stop, crash and serve other keys.
func restarts(p *site.PKCS11Page, t *testing.T, agent string) {
	agent = "sh -c 'echo $$ > agent.pid; exec \"$@\"' - " + agent + " --batch web"
	_, end := p.Serve(agent, "Programs find it")
	defer func() { end() }()

	handshake := p.Offload(t, "restarts", 2, p.Relayed(), p.Block("server"))
	before := p.AuditVerify().Uses
	const each = 12
	for round := range 3 {
		switch round {
		case 1:
			end()
			_, end = p.Serve(agent, "Programs find it")
		case 2:
			p.Do("kill -KILL $(cat agent.pid)")
			end()
			_, end = p.Serve(strings.ReplaceAll(agent, "=program", "=web"), "Programs find it")
		}

		if _, err := site.Concurrently(4, each, handshake); err != nil {
			t.Fatalf("with agent %d: %v", round+1, err)
		}
	}

	if n := p.AuditVerify().Uses - before; n != 3*each {
		t.Errorf("%d handshakes left %d uses in the ledger", 3*each, n)
	}
}
