// Package signin is the console's entry point: sign-in with a passkey or an OpenID provider, the step-up before dangerous operations,
// sign-out, and the enrolment of passkeys through a one-time link. Failed attempts are limited per kind and client address.
//
// The WebAuthn library only registers passkeys and signs users in. Votes are verified by package admin alone.
package signin

import (
	"context"
	"embed"
	"errors"
	"time"

	"chancery/web/console/kit"
	"chancery/web/console/services"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Sessions *kit.Sessions
	Provider Provider `optional:"true"` // nil: passkeys only; must be the provider of Sessions
	Secret   []byte   // authenticates challenges; at least 32 bytes, the same on all nodes
	Now      func() time.Time
	// Admit approves the request that puts the first user on the user list, and waits for it. Only a development server has it.
	Admit func(ctx context.Context, request string) error `optional:"true"`

	attempts limiter
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/sign-in", Permission: kit.Public, Get: h.signInPage, Post: h.signIn, Fields: []string{"assertion", "to"}},
			{Path: "/console/sign-in/options", Permission: kit.Public, NoSession: true, Get: h.signInOptions},
			{Path: "/console/signed-in", Permission: kit.Public, Get: h.signedInCheck},
			{Path: "/console/oidc/start", Permission: kit.Public, Get: h.providerStart},
			{Path: "/console/oidc/callback", Permission: kit.Public, NoSession: true, Get: h.providerCallback},
			{Path: "/console/sign-out", Permission: kit.SignedIn, Post: h.signOut},
			{
				Path: "/console/step-up", Permission: kit.SignedIn, NoReturn: true,
				Get: h.stepUpPage, Post: h.stepUp, Fields: []string{"assertion", "to"},
			},
			{Path: "/console/step-up/options", Permission: kit.SignedIn, NoReturn: true, Get: h.stepUpOptions},
			{Path: "/console/enrol", Permission: kit.Public, Get: h.enrolPage, Post: h.enrolShow, Fields: []string{"secret"}},
			{Path: "/console/enrol/options", Permission: kit.Public, NoSession: true, Post: h.enrolOptions, Fields: []string{"secret"}},
			{
				Path: "/console/enrol/passkey", Permission: kit.Public,
				Post: h.enrolPasskey, Fields: []string{"secret", "label", "assertion"},
			},
			{Path: "/console/enrol/finish", Permission: kit.Public, Post: h.enrolFinish, Fields: []string{"secret", "passkeys", "alone"}},
			{Path: "/console/enrol/enter", Permission: kit.Public, Post: h.enrolAndEnter, Fields: []string{"secret", "assertion"}},
			{Path: "/console/enrol/waiting", Permission: kit.Public, Polled: true, Get: h.waitingPage},
		},
	}
}

// Validate refuses a secret that is too short.
func (h *Handlers) Validate() error {
	if len(h.Secret) < 32 {
		return errors.New("console: Secret must be at least 32 bytes")
	}
	return nil
}
