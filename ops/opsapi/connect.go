package opsapi

import (
	"chancery/feature/connect"
)

// Connection is how a program that was connected is set up.
type Connection struct {
	Recipes []connect.Recipe `json:"recipes"`
	// FirstRequest is there if the query asks for it, from the end of the request for two weeks.
	FirstRequest *connect.Arrival `json:"first_request,omitzero"`
}
