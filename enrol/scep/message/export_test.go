package message

func Content(r *Request) []byte { return r.content }

func WithContent(content []byte) *Request { return &Request{content: content} }
