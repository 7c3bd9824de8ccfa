package requests

import (
	"context"

	"chancery/admin"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// kinds lists the requests that every CA has. Each is declared, described and handled in a file of its own.
func kinds(features feature.List) []anyKind {
	purposes := keys.Purposes(features)
	return []anyKind{
		changeUserList, changePolicy(features), setSigningLimits,
		kind[connect.Parameters]{Request: Connect(features), assess: (*Describer).assessConnection},
		renewServiceAccounts, adoptAccount, rotateAccount,
		generateKey(purposes), adoptKey, importKey(purposes), rotateKey(purposes), exportKey, repairKey, destroyKey,
		addHSM, removeHSM, splitSOPIN,
		makeIssuer, rotateIssuer, crossSign, signSubordinate, adoptIssuer, revokeIssuer, issueCertificate, revokeMany,
		designateRecipient, removeRecipient, backUp, retireCluster, restore, replaceHSMs, recoverLedger,
	}
}

// Declared returns all requests: the requests that every CA has, and the requests of the features. It needs no server.
func Declared(features feature.List) (all request.List) {
	for _, k := range kinds(features) {
		all = append(all, k)
	}
	for _, d := range features {
		all = append(all, d.Requests...)
	}
	return all
}

// kind is the declaration of a request, with what a server does about it. Each of the three functions may be nil.
type kind[P any] struct {
	request.Request[P]

	// handle checks the request and carries it out.
	handle func(Services) request.Handler[P]
	// assess adds the rows and warnings that need the state of the server.
	assess func(*Describer, context.Context, request.Viewer, P) (request.Assessment, error)
	// figures says how much the request would affect now. It is called only before the decision, for viewers who may read all requests.
	figures func(*Describer, context.Context, P) ([]phrase.Phrase, error)
}

// anyKind is a [kind] with any parameters.
type anyKind interface {
	request.Declared
	addAction(to map[string]admin.Action, s Services)
	addAssessor(to map[string]request.Assessor, d *Describer)
}

func (k kind[P]) addAction(to map[string]admin.Action, s Services) {
	if k.handle != nil {
		to[k.Name] = k.Bind(k.handle(s))
	}
}

func (k kind[P]) addAssessor(to map[string]request.Assessor, d *Describer) {
	to[k.Name] = k.Assessor(func(ctx context.Context, v request.Viewer, p P) (a request.Assessment, err error) {
		if k.assess != nil {
			if a, err = k.assess(d, ctx, v, p); err != nil {
				return a, err
			}
		}

		if k.figures != nil && seesFigures(v) {
			a.Figures, err = k.figures(d, ctx, p)
		}
		return a, err
	})
}

// oneAct returns the Acts of a request with a single act, which any parameters have.
func oneAct[P any](act func(P) string) func(P) ([]string, error) {
	return func(p P) ([]string, error) { return []string{act(p)}, nil }
}
