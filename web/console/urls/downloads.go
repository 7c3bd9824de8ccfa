package urls

import (
	neturl "net/url"

	"chancery/internal/clients"
)

type downloadsURLs struct{}

func (downloadsURLs) Page() Path { return join("downloads") }

// File is outside the console, because it needs no session.
func (downloadsURLs) File(name string) Path { return Path(clients.URLPrefix + neturl.PathEscape(name)) }

func (d downloadsURLs) Index() Path { return d.File(clients.Index) }
