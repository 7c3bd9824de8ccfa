package urls

type loginsURLs struct{}

// Code is short because users type it.
func (loginsURLs) Code() Path { return join("cli") }
func (loginsURLs) List() Path { return join("logins") }
