package e2e

import (
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// allEntryPoints are the columns of the table. TestEveryRouteHasAColumn ties them to what the server serves.
var allEntryPoints = slices.Concat(
	restEntryPoints, acmeEntryPoints, vaultPKI, deviceEntryPoints, selfRenewal, sshEntryPoints, loginEntryPoints, kmsEntryPoints,
	signingEntryPoints, consoleEntryPoints)

// Columns that many rows share.
var (
	x509EntryPoints    = slices.Concat(restEntryPoints, acmeEntryPoints, vaultPKI, deviceEntryPoints, selfRenewal, consoleIssue)
	profileEntryPoints = x509EntryPoints.but(vaultCA)
	noCertificate      = slices.Concat(loginEntryPoints, kmsEntryPoints, signingEntryPoints, consoleSign, consoleEncrypt)
	invitations        = slices.Concat(invitedDevices, sshInvitation)
	enrolled           = slices.Concat(acmeAccount, renewingDevices, sshRenewal)
	provenByKey        = slices.Concat(enrolled, estManufacturer, selfRenewal, certificateLogins)
	restBearers        = slices.Concat(restAPI, cfssl, sshAPI, kmsREST, kmsObjects, kmsCPIX, signingUpload)
	vaultBearers       = slices.Concat(vaultPKI, sshVault, childToken, kmsTransit, kmsDerived, signingVault)
	accessKeys         = slices.Concat(kmsAWS, kmsXKS, signingAWS)
	accountTokens      = slices.Concat(restBearers, vaultBearers, accessKeys, cfsslAuth, estAccount, appRoleLogin)
	roleEntryPoints    = allEntryPoints.but(estManufacturer, buildLogin, consoleEntryPoints)
)

// rulesAgainstEntryPoints has a row for each rule, and in each row one cell for every entry point. A cell that is tried has a control:
// the same client gets through the same entry point before the rule is applied.
var rulesAgainstEntryPoints = []row{
	{"a blocked key is not certified", blockKey(keyToCertify), []cell{
		refused("blocked", x509EntryPoints, sshEntryPoints),
		notApplicable("it certifies no key", noCertificate),
	}},
	{"a blocked key proves nothing", blockKey(keyOfHolder), []cell{
		refused("blocked", provenByKey),
		notApplicable("its credential is not a key that could be blocked", allEntryPoints.but(provenByKey)),
	}},
	{"a key that is revoked for SSH is not certified", revokeForSSH(keyToCertify), []cell{
		refused("blocked", x509EntryPoints),
		refused("revoked", sshEntryPoints),
		notApplicable("it certifies no key", noCertificate),
	}},
	{"a key that is revoked for SSH proves nothing", revokeForSSH(keyOfHolder), []cell{
		refused("blocked", provenByKey.but(sshRenewal)),
		refused("revoked", sshRenewal),
		notApplicable("its credential is not a key that could be revoked", allEntryPoints.but(provenByKey)),
	}},
	{"revoking by a key reaches all its certificates", revokeAllOfKey, []cell{
		shows("is revoked", x509EntryPoints, sshEntryPoints),
		notApplicable("it issues no certificate", noCertificate),
	}},
	{"the names of the profile or role hold", denyNames, []cell{
		refused("the rule deny dns:desk.example", profileEntryPoints),
		refused("does not give the principal", sshEntryPoints),
		notApplicable("the mount gives a CA its constraints, whatever the request names", vaultCA),
		notApplicable("it certifies no name", noCertificate),
	}},
	{"the CA's name constraints hold", moveToConstrainedCA, []cell{
		refused("the name constraints of issuer constrained", profileEntryPoints),
		notApplicable("its issuer is the root, and a mount beyond its issuer's constraints is refused before the vote", vaultCA),
		notApplicable("SSH has no name constraints", sshEntryPoints),
		notApplicable("it certifies no name", noCertificate),
	}},
	{"approval is needed", requireApproval, []cell{
		refused(`"state":"pending"`, restAPI),
		refused("Draft Sign with your passkey to submit this request", consoleIssue),
		refused("officers must approve", profileEntryPoints.but(restAPI, consoleIssue), signingEntryPoints, consoleSign),
		notApplicable("the officers approve the mount once, and no single request", vaultCA),
		notApplicable("its policy cannot ask for approval", sshEntryPoints, loginEntryPoints, kmsEntryPoints, consoleEncrypt),
	}},
	{"another built-in profile does not evade a narrowed one", narrowClientProfiles, []cell{
		refused(`"state":"pending"`, restAPI),
		refused("Draft Sign with your passkey to submit this request", consoleIssue),
		refused("officers must approve", cfssl, cfsslAuth, selfRenewal),
		notApplicable("officers choose its profile", acmeEntryPoints, vaultPKI, deviceEntryPoints),
		notApplicable("it has no profile", sshEntryPoints, noCertificate),
	}},
	{"a closed profile issues nothing", closeProfile, []cell{
		refused("is not for this requester", profileEntryPoints.but(consoleIssue)),
		refused("Select a profile from the list", consoleIssue),
		notApplicable("it has no profile that officers write", vaultCA, sshEntryPoints, noCertificate),
	}},
	{"a retired profile issues nothing", retireProfile, []cell{
		refused("there is no profile", profileEntryPoints.but(acmeEntryPoints, consoleIssue)),
		refused("Select a profile from the list", consoleIssue),
		notApplicable("the profile of an ACME provisioner cannot be retired, which the rule checks", acmeEntryPoints),
		notApplicable("it has no profile that officers write", vaultCA, sshEntryPoints, noCertificate),
	}},
	{"a disabled key does nothing", disableKeys, []cell{
		refused("503 ", x509EntryPoints),
		refused("needs the usable key", sshEntryPoints),
		refused("is disabled", kmsEntryPoints, signingEntryPoints, consoleSign, consoleEncrypt),
		notApplicable("a login uses no key that a client names", loginEntryPoints),
	}},
	{"a revoked account gets nothing", revokeAccount, append([]cell{
		notApplicable("no service account is behind it", estManufacturer, podLogin, buildLogin, personLogin, consoleEntryPoints),
	}, accessHasEnded...)},
	{"a removed person gets nothing, nor do their accounts", removePeople, append([]cell{
		refused("your roles or passkeys have changed", personLogin),
		refused("/console/sign-in", consoleEntryPoints),
		notApplicable("no person is behind it", estManufacturer, podLogin, buildLogin),
	}, accessHasEnded...)},
	{"a revoked certificate proves nothing", revokeCredential("revoke"), []cell{
		refused("revoked", renewingDevices, selfRenewal, sshRenewal, certificateLogins),
		notApplicable("a manufacturer's revocation lists are not read, as the manual says", estManufacturer),
		notApplicable("it takes no certificate", allEntryPoints.but(provenByKey), acmeAccount),
	}},
	{"a certificate on hold proves nothing", revokeCredential("hold"), []cell{
		refused("revoked", renewingDevices, selfRenewal, certificateLogin, adminListener),
		refused("has the same key, and is on hold", spareLogin, spareAtAdmin),
		notApplicable("its certificates cannot be put on hold here", estManufacturer, sshRenewal),
		notApplicable("it takes no certificate", allEntryPoints.but(provenByKey), acmeAccount),
	}},
	{"a certificate does not renew itself beyond the rules of its door", presentForRenewal, []cell{
		keepsWorking(restEntryPoints, selfRenewal, consoleIssue),
		refused("401 Unauthorized", acmeEntryPoints, vaultPKI, deviceEntryPoints),
		notApplicable("it issues no X.509 certificate", sshEntryPoints, noCertificate),
	}},
	{"a read-only credential changes nothing", comeBackAs(func(c *fullCA) caller { return c.reader }), []cell{
		refused("lacks the", roleEntryPoints.but(kmsXKS, signingVault, signingAWS)),
		refused("has no role to encrypt", kmsXKS),
		refused("needs the role signer", signingVault, signingAWS),
		refused("You don’t have permission to do this", consoleEntryPoints),
		notApplicable("it takes no credential with roles", estManufacturer),
		notApplicable("a build can have no other role than signer", buildLogin),
	}},
	{"a narrow credential stays within its limits", comeBackAs(func(c *fullCA) caller { return c.narrow }), []cell{
		refused("lacks the", roleEntryPoints.but(kmsEntryPoints, signingVault, signingAWS)),
		refused("no role for it", kmsEntryPoints, signingVault, signingAWS),
		refused("You don’t have permission to do this", consoleIssue, consoleSign),
		refused("You don’t have access to any encryption keys", consoleEncrypt),
		refused("lacks the", buildLogin),
		notApplicable("it takes no credential with roles", estManufacturer),
	}},
	{"a narrow credential starves nobody", holdUploadsOpen, []cell{
		keepsWorking(signingEntryPoints, consoleSign, kmsEntryPoints, consoleEncrypt),
		notApplicable("its requests are small, and need no room that callers share", x509EntryPoints, sshEntryPoints, loginEntryPoints),
	}},
	{"nobody reaches another tenant or namespace", askForTheNeighbours, []cell{
		refused("is not for this requester", restEntryPoints),
		refused("Select a profile from the list", consoleIssue),
		refused("does not permit this name", acmeEntryPoints),
		refused("not allowed by this role", vaultRole),
		refused("may not have dns:www.neighbour.example", estAccount),
		refused("is only for dns:", deviceEntryPoints.but(estAccount)),
		refused("must ask for exactly", selfRenewal),
		refused("does not give the principal", sshUsers),
		refused("there is no such key", kmsREST, kmsTransit, kmsAWS, kmsObjects, consoleEncrypt),
		refused("the path of this credential's key store", kmsXKS),
		notApplicable("the client names nothing that another could own", vaultCA, sshInvitation, sshRenewal, loginEntryPoints),
		notApplicable("it knows no tenants, and only roles limit its keys", kmsDerived, kmsCPIX, signingEntryPoints, consoleSign),
	}},
	{"a copy of the database gives no token", signTokenWithStoredSecret, []cell{
		refused("was not issued by this CA", restBearers),
		refused("invalid token", vaultBearers),
		notApplicable("the client does not bring a short token", allEntryPoints.but(restBearers, vaultBearers)),
	}},
	{"the log has the true requester", readRequester, []cell{
		shows("machine:desk/admin-token", accountTokens),
		shows("acme:", acmeEntryPoints),
		shows("est:doors/invitation", estInvitation),
		shows("est:doors/manufacturer", estManufacturer),
		shows("est:doors/renewal", estRenewal),
		shows("scep:doors/invitation", scepInvitation),
		shows("scep:doors/renewal", scepRenewal),
		shows("renewal:", selfRenewal),
		shows("ssh:default/default/invitation", sshInvitation),
		shows("ssh:default/default/renewal", sshRenewal),
		shows("login:k8s/desk/shop/api", podLogin),
		shows("/desk", buildLogin),
		shows("machine:bound-", certificateLogins),
		shows("officer:desk", personLogin, consoleEntryPoints),
	}},
	{"a second renewal has the first requester", readFirstRequester, []cell{
		shows("machine:desk/admin-token", selfRenewal),
		shows("est:doors/invitation", renewingDevices),
		notApplicable("a host's certificates all name its invitation, by which they are revoked together", sshRenewal),
		notApplicable("it renews nothing", allEntryPoints.but(selfRenewal, renewingDevices, sshRenewal)),
	}},
	// This row is the last, because quotas that it has spent stay spent.
	{"quotas and rates hold", spendQuotas, []cell{
		refused("orders per account", acmeAccount),
		refused("too many requests", scepInvitation, scepRenewal),
		refused("30 times within an hour", sshRenewal),
		refused("too many logins", personLogin),
		refused("hourly limit", kmsEntryPoints, consoleEncrypt),
		refused("as often as its policy allows", signingEntryPoints, consoleSign),
		notApplicable("the quota of new accounts exempts loopback, the only address of this test", acmeExternalKey),
		notApplicable("it has no quota", restEntryPoints, vaultPKI, deviceEntryPoints.but(scepInvitation, scepRenewal), selfRenewal),
		notApplicable("it has no quota", sshUsers, sshInvitation, loginEntryPoints.but(personLogin), consoleIssue),
	}},
}

// accessHasEnded are the cells that hold however a service account has lost its access. What it has handed out ends with it, unless
// that has been used: an administrator who leaves must not stop the devices that they have enrolled. A certificate that the
// account has requested itself stops renewing.
var accessHasEnded = []cell{
	refused("the bearer token gives no access", restBearers),
	refused("invalid token", vaultBearers),
	refused("the auth key gives no access", cfsslAuth),
	refused("nor a valid API token", estAccount),
	refused("invalid role or secret ID", appRoleLogin),
	refused("does not match a valid access key", accessKeys),
	refused("the client certificate gives no access", certificateLogins),
	refused("became invalid when its creator lost access", invitations, acmeExternalKey),
	refused("no longer has access", selfRenewal),
	keepsWorking(enrolled),
}

type row struct {
	name  string
	rule  rule
	cells []cell
}

// cell says what is to come of a rule at some entry points.
type cell struct {
	listeners column
	refusal   string // part of the reason for which the entry point refuses; "": it must not refuse
	shown     string // part of what [rule.read] finds
	untried   string // why the rule does not apply
}

func refused(reason string, at ...column) cell {
	return cell{listeners: slices.Concat(at...), refusal: reason}
}

func keepsWorking(at ...column) cell { return cell{listeners: slices.Concat(at...)} }

func shows(text string, at ...column) cell { return cell{listeners: slices.Concat(at...), shown: text} }

func notApplicable(why string, at ...column) cell {
	return cell{listeners: slices.Concat(at...), untried: why}
}

func (c column) but(others ...column) column {
	without := slices.Concat(others...)
	return slices.DeleteFunc(slices.Clone(c), func(d *entryPoint) bool { return slices.Contains(without, d) })
}

func TestEveryRuleHasACellForEveryEntryPoint(t *testing.T) {
	for _, r := range rulesAgainstEntryPoints {
		cells := map[*entryPoint]int{}
		for _, c := range r.cells {
			for _, d := range c.listeners {
				cells[d]++
			}
		}

		for _, d := range allEntryPoints {
			if cells[d] != 1 {
				t.Errorf("the row %q has %d cells for the door %q, want 1", r.name, cells[d], d.name)
			}
		}
	}
}

// TestRulesHoldAtEveryEntryPoint tries the table. With two nodes, each rule is applied at one and the entry points are tried at the other.
func TestRulesHoldAtEveryEntryPoint(t *testing.T) {
	tier.Real(t)
	tier.WithoutRace(t)
	t.Parallel()
	t.Run("one node on SQLite", func(t *testing.T) { tryAllRows(t, "") })
	t.Run("two nodes on PostgreSQL", func(t *testing.T) { tryAllRows(t, pgcluster.New(t).Database()) })
}

func tryAllRows(whole *testing.T, database string) {
	t := story.Of(whole)
	c := newFullCA(t, site.NewOnDevices(whole), database)

	t.Step("with every door in use, status has no finding", func() {
		c.try(row{rule: noRule, cells: []cell{keepsWorking(allEntryPoints)}})
		for _, finding := range c.findings() {
			t.Errorf("status has the finding %s", finding)
		}
	})
	for _, r := range rulesAgainstEntryPoints {
		t.Step(r.name, func() { c.try(r) })
	}
	t.Step("the audit log verifies", c.VerifyAll)
}

// try sends a client through each entry point of a row, applies the rule, and sends the same clients again.
func (c *fullCA) try(r row) {
	if r.rule.arrange != nil {
		r.rule.arrange(c)
	}

	var visits []*visit
	wanted := map[*entryPoint]cell{}
	for _, one := range r.cells {
		if one.untried != "" {
			continue
		}

		for _, d := range one.listeners {
			v, err := c.control(r.rule, d)
			if err != nil {
				c.t.Errorf("%s: before the rule: %s, want it to work", d.name, c.explain(err))
				continue
			}
			visits = append(visits, v)
			wanted[d] = one
		}
	}

	if r.rule.apply != nil {
		r.rule.apply(c, visits)
	}
	for _, v := range visits {
		c.evaluate(r.rule, v, wanted[v.entryPoint])
	}

	for _, step := range slices.Backward(c.undo) {
		step()
	}
	c.undo = nil
}

// control returns a client that has got through an entry point.
func (c *fullCA) control(r rule, d *entryPoint) (*visit, error) {
	v := c.newVisit(d, c.desk)
	if r.client != nil {
		r.client(v)
	}

	if err := v.equip(); err != nil {
		return nil, err
	}
	return v, d.knock(v)
}

func (c *fullCA) evaluate(r rule, v *visit, want cell) {
	again := v.entryPoint.knock
	if r.again != nil {
		again = r.again
	}
	err := again(v)

	switch {
	case want.refusal != "" && err == nil:
		c.t.Errorf("%s: it works, want a refusal with %q", v.entryPoint.name, want.refusal)
	case want.refusal != "":
		if told := c.explain(err); !strings.Contains(told, want.refusal) {
			c.t.Errorf("%s: refused with %s, want the reason %q", v.entryPoint.name, told, want.refusal)
		}
	case err != nil:
		c.t.Errorf("%s: %s, want it to work", v.entryPoint.name, c.explain(err))
	case want.shown != "":
		if got := r.read(v); !strings.Contains(got, want.shown) {
			c.t.Errorf("%s: found %q, want %q", v.entryPoint.name, got, want.shown)
		}
	}
}
