package faults

import (
	"fmt"
	"net"
	"syscall"

	"chancery/test/kit/pgcluster"
)

// pooler is a PgBouncer in session mode between the nodes' links and PostgreSQL.
type pooler struct {
	*pgcluster.Pooler
	link *link // to PostgreSQL
	cut  bool
}

func (c *cluster) hasPooler() bool { return c.pooler != nil }

// addPooler gives the runs with an odd seed a pooler, with as many sessions as the manual asks for.
func (c *cluster) addPooler(nodes int) {
	if *seed%2 == 0 {
		return
	}

	c.pooler = &pooler{
		Pooler: c.postgres.Pooler(c.t, c.database, fmt.Sprint("default_pool_size = ", 8*nodes), "server_login_retry = 1"),
		link:   newLink(c.t, c.postgres.Socket()),
	}
	host, port, err := net.SplitHostPort(c.pooler.link.address)
	c.check(err)

	c.pooler.Stop(syscall.SIGKILL)
	c.pooler.Redirect(fmt.Sprintf("host=%s port=%s", host, port))
	c.pooler.Start()
}

// databaseSocket returns where the nodes' links lead.
func (c *cluster) databaseSocket() string {
	if c.hasPooler() {
		return c.pooler.Socket()
	}
	return c.postgres.Socket()
}

// awaitPooler ends the healing of the last fault on the way to the database. An operator's command does not try again, as a server does.
func (c *cluster) awaitPooler() {
	if c.hasPooler() && c.pooler.Running() && !c.pooler.cut && c.postgres.Running() {
		c.pooler.AwaitSession()
	}
}

// stopPooler kills the pooler, or shuts it down.
func stopPooler(c *cluster, d drawn) (heal func()) {
	c.pooler.Stop(choose(d, syscall.SIGKILL, syscall.SIGQUIT))
	return func() {
		c.pooler.Start()
		c.awaitPooler()
	}
}

// cutPoolerOff cuts the link between the pooler and PostgreSQL, while the nodes still reach the pooler.
func cutPoolerOff(c *cluster, d drawn) (heal func()) {
	how := choose(d, linkReset, linkSilent, linkDeaf)
	c.report.note("the link of the pooler is %s", how)
	c.pooler.link.set(how)
	c.pooler.cut = true

	return func() {
		c.pooler.link.set(linkWhole)
		c.pooler.cut = false
		c.awaitPooler()
	}
}

// abandonSessions is a network failure that only the node notices. The pooler, or the link as a TCP proxy, keeps the node's sessions.
// Nothing heals that but the product.
func abandonSessions(c *cluster, d drawn) (heal func()) {
	n := c.nodes[d.node]
	c.report.note("it hits %s", n)

	n.link.mu.Lock()
	defer n.link.mu.Unlock()
	for connection := range n.link.connections {
		n.link.connections[connection] = false
		connection.Close()
	}
	return func() {}
}
