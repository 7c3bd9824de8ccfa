package requests

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
)

// A node of a released version takes any pending request that has its votes, even a request that it cannot carry out, and so spends the
// votes. Nothing that a newer node stores can make it wait. So such a request must not be made, or get votes, while such a node runs.

// Nodes counts the running nodes by the newest migration that they know.
type Nodes interface {
	// OlderNodes counts the nodes that know fewer migrations than this node.
	OlderNodes(ctx context.Context) (int, error)
	// NodesBelow counts the nodes that do not know a migration.
	NodesBelow(ctx context.Context, migration int64) (int, error)
}

// The newest migration of each release.
const (
	migrationOf030 = 200
	migrationOf040 = 281
)

// actionsOf040 are the actions that programs request every day, and whose parameters have not changed since release 0.4.0.
var actionsOf040 = []string{admin.IssueCertificate, admin.SignFile, admin.SignRelease}

// The actions that a release carries out, each with the members that its parameters may have besides "reason". These are facts about
// released programs, so they never change, and whatever is added later is refused without a line here.
//
// The actions that put a requester's policies into force, such as a rotation, are left out on purpose. An older node must load each of
// them, and nothing short of its own code can tell whether it does.
var (
	actionsOf020 = map[string]string{
		admin.AddHSM: "checkpoint_algorithm checkpoint_key firmware label manufacturer model module name probe_key replication " +
			"role serial weak_unwrap",
		admin.AdoptIssuer:      "certificate chain crl_number crl_sha256 crl_time crl_urls key name renews revoked",
		admin.AdoptKey:         "accept_weak algorithm attestation cka_id label member name purpose spki_sha256 subject",
		admin.Backup:           "recipient serial",
		admin.BackupRecipient:  "name serial",
		quorum.ChangeUserList:  "before roster",
		admin.CrossSign:        "by of profile",
		admin.DestroyKey:       "name spki_sha256",
		admin.ExportKey:        "hash mechanism name spki_sha256 wrapping_key",
		admin.GenerateKey:      "algorithm members name purpose subject",
		admin.ImportKey:        "algorithm blob mechanism members name purpose session spki subject",
		admin.IssueCertificate: "asked csr issuer profile requester",
		admin.MakeIssuer:       "algorithm deny key_there members name parent permit profile subject",
		admin.RemoveHSM:        "name serial",
		admin.RemoveRecipient:  "name serial",
		admin.RepairKey:        "member name",
		admin.RetireCluster:    "",
		admin.RevokeIssuer:     "cause name",
		admin.RevokeMany:       "cause digest list number search",
		admin.SignFile:         "claims key request requester statement timestamp",
		admin.SplitSOPIN:       "member threshold",
	}
	changesOf030 = map[string]string{
		admin.AdoptAccount:         "id name owner roles",
		admin.RenewServiceAccounts: "machines until",
		admin.RevokeIssuer:         "cause name serials",
		admin.RotateAccount:        "id name overlap_seconds owner roles token_digest token_lifetime_seconds",
		admin.RotateKey:            "algorithm current_version generate members name planned_at purpose schedule wish",
		admin.SignSubordinate:      "csr deny issuer name path_len permit profile validity",
	}
)

// CheckOlderNodes refuses a request that a running node of an older version would fail.
func CheckOlderNodes(ctx context.Context, nodes Nodes, action string, parameters []byte) error {
	older, err := nodes.OlderNodes(ctx)
	if err != nil {
		return err
	}
	if older == 0 || isKnownTo020(action, parameters) {
		return nil
	}

	switch {
	case isKnownTo030(action, parameters):
		older, err = nodes.NodesBelow(ctx, migrationOf030)
	case slices.Contains(actionsOf040, action):
		older, err = nodes.NodesBelow(ctx, migrationOf040)
	}
	if err != nil {
		return err
	}
	if older == 0 {
		return nil
	}

	return refusal.New(refusal.WrongState, "",
		"an older version of Chancery runs on %d of the nodes, and might fail this request; upgrade or stop them first", older)
}

// laterValues are the members of parameters whose values have grown from release to release.
type laterValues struct {
	Purpose   string `json:"purpose"`
	Algorithm string `json:"algorithm"`
	UserList  struct {
		Officers []struct {
			Roles []rbac.Assignment `json:"roles"`
		} `json:"officers"`
	} `json:"roster"`
}

// givesRole reports whether the parameters have a user list in which somebody has the role.
func (v laterValues) givesRole(role rbac.Role) bool {
	for _, o := range v.UserList.Officers {
		if slices.ContainsFunc(o.Roles, func(a rbac.Assignment) bool { return a.Role == role }) {
			return true
		}
	}
	return false
}

func isKnownTo020(action string, parameters []byte) bool {
	var values laterValues
	if !hasOnlyMembers(actionsOf020, action, parameters) || json.Unmarshal(parameters, &values) != nil {
		return false
	}
	if values.givesRole(rbac.Enroller) || values.givesRole(rbac.Approver) {
		return false
	}

	// A node of 0.2.0 cannot be told from a node of 0.1.0, which lacks the keys for encryption too.
	purpose, _ := audit.ParsePurpose(values.Purpose) // an unknown purpose is refused elsewhere
	return purpose < audit.PurposeEncryption && !keyalg.IsMLDSA(values.Algorithm)
}

func isKnownTo030(action string, parameters []byte) bool {
	var values laterValues
	listed := hasOnlyMembers(actionsOf020, action, parameters) || hasOnlyMembers(changesOf030, action, parameters)
	if !listed || json.Unmarshal(parameters, &values) != nil {
		return false
	}

	purpose, _ := audit.ParsePurpose(values.Purpose)
	return purpose <= audit.PurposeSSHHost && !values.givesRole(rbac.Approver)
}

// hasOnlyMembers reports whether a table has the action, and lists every member of its parameters.
func hasOnlyMembers(table map[string]string, action string, parameters []byte) bool {
	list, listed := table[action]
	var hsms map[string]jsontext.Value
	if !listed || json.Unmarshal(parameters, &hsms) != nil {
		return false
	}

	known := append(strings.Fields(list), "reason")
	for name := range hsms {
		if !slices.Contains(known, name) {
			return false
		}
	}

	return true
}
