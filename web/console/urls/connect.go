package urls

type connectURLs struct{}

// New is the form for a use, with the name of a key filled in; either may be "". Without both, it lists the uses.
func (connectURLs) New(use, key string) Path { return join("connect").With("use", use, "key", key) }
func (connectURLs) Submit() Path             { return join("connect", "ask") }

// Show has the lines to paste for a request.
func (connectURLs) Show(id string) Path       { return join("connect", id) }
func (connectURLs) Arrival(id string) Path    { return join("connect", id, "arrival") }
func (connectURLs) Disconnect(id string) Path { return join("connect", id, "disconnect") }
func (connectURLs) Saved(id string) Path      { return join("connect", id, "saved") }

// useURLs are the pages on which users use a key themselves; key may be "".
type useURLs struct{}

func (useURLs) Sign(key string) Path    { return join("sign").With("key", key) }
func (useURLs) Encrypt(key string) Path { return join("encrypt").With("key", key) }
func (useURLs) Decrypt() Path           { return join("decrypt") }
