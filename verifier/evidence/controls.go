package evidence

// control is a requirement of a framework, and the files in which an auditor of it will look. The topics are our own words.
type control struct{ framework, number, topic, files string }

// The sources of the numbers.
const (
	webTrust = "WebTrust for CAs 2.2"
	pciDSS   = "PCI DSS 4.0"
	dora     = "DORA, Regulation (EU) 2024/1774"
)

var controls = []control{
	{webTrust, "criterion 3.6", "Who has access to the CA's systems", "roles.csv, service-accounts.csv"},
	{webTrust, "criterion 3.10", "Events are logged, and the log is kept intact", "log, signatures.csv"},
	{webTrust, "criterion 4.1", "How the CA's keys are generated", "ceremonies.csv, requests.csv, votes.csv"},
	{webTrust, "criterion 4.2", "Storage, backup and recovery of keys", "keys.csv, ceremonies.csv"},
	{webTrust, "criterion 4.4", "Keys are used only for their purpose", "signatures-by-key.csv, signatures.csv"},
	{webTrust, "criterion 4.6", "Destruction of keys", "ceremonies.csv"},
	{webTrust, "criterion 4.8", "The life of cryptographic hardware", "hsms.csv, ceremonies.csv"},
	{webTrust, "criterion 6.4", "Issuance of certificates", "certificates.csv, sample.csv"},
	{webTrust, "criterion 6.6", "Revocation of certificates", "revocations.csv"},

	{pciDSS, "requirement 3.7.1", "Generation of strong keys", "keys.csv, ceremonies.csv"},
	{pciDSS, "requirement 3.7.4", "Keys are changed at the end of their cryptoperiod", "keys.csv"},
	{pciDSS, "requirement 3.7.5", "Retirement and destruction of keys", "ceremonies.csv"},
	{pciDSS, "requirement 3.7.6", "Dual control of key management", "quorum.csv, requests.csv, votes.csv"},
	{pciDSS, "requirement 4.2.1.1", "An inventory of keys and certificates", "keys.csv, certificates.csv"},
	{pciDSS, "requirement 7.2.4", "Review of people's access", "roles.csv"},
	{pciDSS, "requirement 7.2.5.1", "Review of programs' access", "service-accounts.csv"},
	{pciDSS, "requirement 10.3.2", "Audit logs are protected from changes", "log"},
	{pciDSS, "requirement 12.3.3", "Yearly review of the algorithms in use", "keys.csv"},

	{dora, "Article 7(1)", "Keys are managed through their whole life", "keys.csv, ceremonies.csv"},
	{dora, "Article 7(4)", "A register of certificates and of the devices that store them", "certificates.csv, keys.csv, hsms.csv"},
	{dora, "Article 12", "Logging, and the protection of logs", "log, signatures.csv"},
	{dora, "Article 21", "Access control", "roles.csv, service-accounts.csv, votes.csv"},
}

func controlsTable(open opener) *table {
	t := open("controls", "Framework", "Control", "Topic", "Where to look")
	for _, c := range controls {
		t.add(c.framework, c.number, c.topic, c.files)
	}
	return t
}
