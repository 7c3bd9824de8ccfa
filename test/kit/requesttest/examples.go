// Package requesttest has examples of requests to the officers.
package requesttest

import (
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
)

// digestOfZeros is 32 bytes in JSON.
var digestOfZeros = `"` + strings.Repeat("A", 43) + `="`

// Example is the parameters of a request, and what the requester then wants.
type Example struct{ Parameters, Title string }

// ByAction has an example of each kind of request.
var ByAction = map[string]Example{
	quorum.ChangeUserList: {`{}`, "change users or approval rules"},
	admin.ChangePolicy: {
		`{"changes":[{"document":{},"kind":"profile","name":"week"},{"kind":"signing","name":"old"}]}`,
		"activate the profile week and retire the signing policy for old",
	},
	admin.SetSigningLimits: {`{}`, "update the signing limits to match the policies"},
	admin.ConnectProgram: {`{"name":"r","use":"github","key":"k","repository":"acme/app"}`,
		"allow jobs in acme/app to sign with the key k"},
	admin.RenewServiceAccounts: {`{"machines":[{"name":"a"},{"name":"b"}]}`, "extend access for the service accounts a and b"},
	admin.AdoptAccount:         {`{"name":"ci"}`, "transfer the service account ci to the organisation"},
	admin.RotateAccount:        {`{"name":"ci"}`, "get a new API token for the service account ci"},

	admin.GenerateKey: {`{"name":"k","purpose":"sealing"}`, "create the encryption key k"},
	admin.AdoptKey:    {`{"name":"k","purpose":"code","member":"a"}`, "adopt a key from the HSM a as the code-signing key k"},
	admin.ImportKey:   {`{"name":"k","purpose":"ocsp"}`, "import the key k (purpose: ocsp)"},
	admin.RotateKey:   {`{"name":"k","wish":{"retire":2}}`, "retire the key k up to version 2"},
	admin.ExportKey:   {`{"name":"k"}`, "export the key k from the HSMs"},
	admin.RepairKey:   {`{"name":"k","member":"a"}`, "repair the key k on the HSM a"},
	admin.DestroyKey:  {`{"name":"k"}`, "destroy the key k"},

	admin.AddHSM:     {`{"name":"safe","role":"offline"}`, "add the offline HSM safe"},
	admin.RemoveHSM:  {`{"name":"a"}`, "remove the HSM a"},
	admin.SplitSOPIN: {`{"member":"a","threshold":2}`, "split the SO PIN of the HSM a among the officers"},

	admin.MakeIssuer:       {`{"name":"web","parent":"root"}`, "create the CA web under root"},
	admin.RotateIssuer:     {`{"name":"web","successor":"web-2","issuer":{"name":"web-2"}}`, "replace the CA web with web-2"},
	admin.CrossSign:        {`{"of":"new","by":"old"}`, "cross-sign the CA new with old"},
	admin.SignSubordinate:  {`{"name":"mesh","issuer":"root"}`, "issue a certificate to the external CA mesh"},
	admin.AdoptIssuer:      {`{"name":"corp"}`, "adopt the CA corp"},
	admin.RevokeIssuer:     {`{"name":"web"}`, "revoke the CA web"},
	admin.IssueCertificate: {`{"asked":["dns:a.lab"]}`, "get a certificate for dns:a.lab"},
	admin.RevokeMany:       {`{"number":1200}`, "revoke 1,200 certificates"},

	admin.BackupRecipient: {`{"name":"far"}`, "add the backup HSM far"},
	admin.RemoveRecipient: {`{"name":"far"}`, "remove the backup HSM far"},
	admin.Backup:          {`{"recipient":"far"}`, "back up keys to the backup HSM far"},
	admin.RetireCluster:   {`{}`, "retire this cluster"},
	admin.Restore:         {`{"keys":1,"made":"2026-11-25T09:30:00Z"}`, "restore 1 key from the backup of 2026-11-25T09:30:00Z"},
	admin.ReplaceHSMs: {
		`{"recipient":"far","lost_members":[{"name":"a"}]}`, "use the backup HSM far to replace the lost HSMs a",
	},
	admin.RecoverLedger: {`{}`, "continue the audit log from an older database"},

	admin.SignFile: {
		`{"key":"k","statement":{"format":"cms","hash":"sha256","digest":` + digestOfZeros + `,"artefact":` + digestOfZeros + `,"size":1}}`,
		"sign a file with the key k",
	},
	admin.SignRelease: {`{"key":"k","signatures":3}`, "sign a release with the key k"},
}
