package api

import (
	"chancery/feature/connect"
)

// Connection is how a program that was connected is set up.
type Connection struct {
	Recipes []connect.Recipe `json:"recipes"`
}
