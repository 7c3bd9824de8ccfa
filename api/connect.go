package api

// Recipe is lines to paste into a shell, which connect one kind of program.
type Recipe struct {
	Client string `json:"client"`
	Title  string `json:"title"`
	Lines  string `json:"lines"`
}

// Connection is how a program that was connected is set up.
type Connection struct {
	Recipes []Recipe `json:"recipes"`
}
