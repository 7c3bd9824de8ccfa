package signing

import "chancery/dbstore/internal/tagged"

// signatureTable has tags because callers get its rows as the server's word. One of them is the OpenPGP certificate of a key, which users
// install as trusted.
var signatureTable = tagged.Table{
	Name:    "document_signature",
	Columns: "done, key_name, digest, signed_at, cms, request, wanted, format, chain, stamped",
}

type signatureRow struct {
	done, signedAt, stamped               int64
	key, format                           string
	digest, value, request, wanted, chain []byte
	tag                                   []byte
}

// fields are the fields for the table's columns, and then the tag.
func (r *signatureRow) fields() []any {
	return []any{&r.done, &r.key, &r.digest, &r.signedAt, &r.value, &r.request, &r.wanted, &r.format, &r.chain, &r.stamped, &r.tag}
}

// values returns what the tag covers.
func (r *signatureRow) values() []any {
	return []any{r.done, r.key, r.digest, r.signedAt, r.value, r.request, r.wanted, r.format, r.chain, r.stamped}
}
