package api

import "time"

// The operations on logins.
var (
	// StartLogin starts a user's login at the command line.
	StartLogin = Post[LoginRequest, LoginCode]("/api/v1/logins", Public, Created)
	// PollLogin reports whether a login is confirmed; call it at most once a second.
	PollLogin = Post[LoginPoll, LoginState]("/api/v1/logins/poll", Public, Cancellable)
	// ListLogins lists the caller's logins; with the permission officers.read, everyone's.
	ListLogins = Get[LoginList]("/api/v1/logins", Authenticated)
	// RevokeLogin revokes one of the caller's logins; with the permission officers.manage, anyone's.
	RevokeLogin = Post[ReasonRequest, Empty]("/api/v1/logins/{id}/revoke", Authenticated)
)

// LoginRequest is the body of POST /api/v1/logins.
type LoginRequest struct {
	TokenSHA256 string `json:"token_sha256"` // hex
	Device      string `json:"device"`
}

// LoginCode is its response: what the terminal shows.
type LoginCode struct {
	URL       string `json:"url"`
	Code      string `json:"code"`
	ExpiresIn int64  `json:"expires_in"` // seconds
}

// LoginPoll is the body of POST /api/v1/logins/poll.
type LoginPoll struct {
	Token string `json:"token"`
}

// LoginState is its response.
type LoginState struct {
	State string `json:"state"` // waiting, confirmed or ended
}

// Login is a person's login at the command line.
type Login struct {
	ID        string    `json:"id"`
	Requester string    `json:"requester"`
	Device    string    `json:"device"`
	Address   string    `json:"address"`
	Created   time.Time `json:"created"`
	Expires   time.Time `json:"expires"`
	Current   bool      `json:"current"` // the caller uses it
}

// LoginList is the response of GET /api/v1/logins.
type LoginList struct {
	Logins []Login `json:"logins"`
}
