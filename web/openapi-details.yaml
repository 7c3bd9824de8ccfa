# What the declarations of the operations cannot say. make docs merges this file with them into openapi.yaml; see test/kit/openapi.
openapi: 3.1.0
info:
  title: Chancery
  version: v1
  summary: A private certificate authority with its keys in HSMs and its acts in an audit log.
  description: |
    Errors are problem documents (RFC 9457); their `type` is the URL of a help page. Only routes under `/acme/` answer with
    the error types of RFC 8555 §6.7. A request that is not HTTP at all, or has headers of more than 16 KiB, is refused by
    the HTTP layer in plain text.

    JSON bodies are read strictly: one object of at most 64 KiB, or 1 MiB where it can carry policies, with no unknown or
    duplicate fields. GET may be replaced by HEAD everywhere.

    `x-permission` names the permission that a request needs; `somebody` means any authenticated caller. A caller who lacks it
    gets `forbidden` (403). Objects that the caller may not see are not found (404) and are left out of lists. Everything
    under `/api/v1/` and `/ledger/` is also served on the admin listener (`listen.admin`), for client certificates.
servers:
  - url: /
    description: The HTTPS listener (`listen.https`, `public_url`), unless a path says otherwise.
tags:
  - name: certificates
  - name: cfssl
    description: The HTTP API of cfssl, for its clients.
  - name: documents
  - name: hsm
    description: HSMs and keys. Sensitive acts are proposed to the officers.
  - name: approvals
    description: |
      Sensitive acts are decided by officers, each of whom signs exactly what will be done. Access to these routes alone
      decides nothing.
  - name: policies
    description: What certificates look like and who gets them. Officers decide what is in force.
  - name: sealing
    description: Encryption with keys of the cluster.
  - name: ledger
  - name: published
    description: Signed data on the plain HTTP listener (`listen.http`, `public_http_url`).
  - name: health
  - name: pages
  - name: devices
    description: Devices that enrol by EST or SCEP.
  - name: ssh
  - name: acme
paths:
  /acme/{path}:
    parameters:
      - {name: path, in: path, required: true, description: May contain slashes., schema: {type: string}}
    get:
      tags: [acme]
      operationId: acmeGet
      summary: ACME directory and nonces (RFC 8555)
      description: Clients begin at `/acme/directory`.
      responses:
        '200': {description: The directory., content: {application/json: {schema: {type: object}}}}
        '204': {description: A nonce in the header Replay-Nonce.}
        default: {$ref: '#/components/responses/ACMEProblem'}
    post:
      tags: [acme]
      operationId: acmePost
      summary: ACME requests (RFC 8555 §6)
      requestBody: {required: true, content: {application/jose+json: {schema: {type: object}}}}
      responses:
        '200': {description: See RFC 8555., content: {application/json: {schema: {type: object}}, application/pem-certificate-chain: {schema: {type: string}}}}
        '201': {description: See RFC 8555., content: {application/json: {schema: {type: object}}}}
        default: {$ref: '#/components/responses/ACMEProblem'}
  /console/{path}:
    parameters: [{name: path, in: path, required: true, schema: {type: string}}]
    get:
      tags: [pages]
      operationId: console
      summary: The administrators' console, for browsers
      responses:
        '200': {description: A page., content: {text/html: {schema: {type: string}}}}
        default: {description: A page., content: {text/html: {schema: {type: string}}}}
    post:
      tags: [pages]
      operationId: consoleForm
      summary: A form of the console
      responses:
        default: {description: A page., content: {text/html: {schema: {type: string}}}}
  /api/v1/renew:
    servers: [{url: /, description: 'The admin listener, for client certificates (`listen.admin`).'}]
    get:
      tags: [certificates]
      description: |
        A certificate is due at half of its lifetime, or earlier after `POST /api/v1/renewals`. One that could not be renewed now,
        because it is revoked for example, is refused.
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [due], properties: {due: {type: string, format: date-time}}}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Problem'}
    post:
      tags: [certificates]
      description: |
        The client certificate of the connection is the one that is renewed. It must be currently valid and not revoked, and be
        for TLS clients, or for TLS servers and not from ACME. The
        new one has the same names, subject and profile, and at most the same lifetime; the key may differ.
      parameters: [{$ref: '#/components/parameters/IdempotencyKey'}]
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, required: [csr], properties: {csr: {type: string, description: PEM.}}}}}}
      responses:
        '201':
          description: Issued.
          headers:
            Location: {description: URL of the certificate., required: true, schema: {type: string, format: uri}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Certificate'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/cfssl/info:
    post:
      tags: [cfssl]
      operationId: cfsslInfo
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, properties: {label: {type: string, description: Name of the issuer.}, profile: {type: string}}}}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/CfsslAnswer'}}}}
        '400': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        default: {$ref: '#/components/responses/Problem'}
  /api/v1/cfssl/sign:
    post:
      tags: [cfssl]
      operationId: cfsslSign
      description: Fields that the profile controls are refused unless they are empty.
      parameters: [{$ref: '#/components/parameters/IdempotencyKey'}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/CfsslSign'}}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/CfsslAnswer'}}}}
        '400': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
  /api/v1/cfssl/authsign:
    post:
      tags: [cfssl]
      operationId: cfsslAuthSign
      description: Off unless the configuration has cfssl_auth. The key comes from chancery service-account cfssl-key.
      parameters: [{$ref: '#/components/parameters/IdempotencyKey'}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [token, request]
              properties:
                timestamp: {type: integer}
                remote_address: {type: [string, 'null'], format: byte}
                token: {type: string, format: byte, description: HMAC-SHA-256 of the request.}
                request: {type: string, format: byte, description: The JSON of a sign request.}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/CfsslAnswer'}}}}
        '400': {$ref: '#/components/responses/Problem'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
        default: {$ref: '#/components/responses/Problem'}
  /api/v1/certificates:
    post:
      tags: [certificates]
      parameters: [{$ref: '#/components/parameters/IdempotencyKey'}]
      description: |
        When the response arrives, the certificate is durable and in the audit log. If no response arrives, repeat the request
        with the same Idempotency-Key.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/IssueRequest'}}}
      responses:
        '201':
          description: Issued.
          headers:
            Location: {description: URL of the certificate., required: true, schema: {type: string, format: uri}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Certificate'}}}
        '202':
          description: Officers must approve certificates of this profile; poll Location for the outcome of the request.
          headers:
            Location: {description: URL of the request., required: true, schema: {type: string, format: uri}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CertificateRequest'}}}
    get:
      tags: [certificates]
      description: |
        A page can be short or even empty and yet have a next one, as no search examines more than it can in a few
        milliseconds: follow `next` until there is none.
      parameters:
        - {name: limit, in: query, description: Certificates per page., schema: {type: integer, minimum: 1, maximum: 500, default: 50}}
        - {name: before, in: query, description: Where the page begins; taken from `next`., schema: {type: integer, minimum: 1}}
        - {name: sort, in: query, description: 'Instead of newest first. By name, at most 1000 may match.', schema: {type: string, enum: [expires, -expires, name]}}
        - {name: name, in: query, description: A substring of a subject alternative name., schema: {type: string, minLength: 1, maxLength: 253}}
        - $ref: '#/components/parameters/Search'
      responses:
        '200':
          description: One page.
          headers:
            Link: {description: The next page (RFC 8288) with rel="next"; absent on the last., schema: {type: string}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Page'}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/certificates.csv:
    get:
      tags: [certificates]
      description: |
        Cells that a spreadsheet would take for a formula begin with an apostrophe. If the server cannot finish, it cuts the
        connection.
      parameters: [{$ref: '#/components/parameters/Search'}]
      responses:
        '200': {description: A header and one line per certificate., content: {text/csv: {schema: {type: string}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/certificates.jsonl:
    get:
      tags: [certificates]
      parameters: [{$ref: '#/components/parameters/Search'}]
      responses:
        '200': {description: One line per certificate., content: {application/jsonl: {schema: {type: string}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/certificates/expiry:
    get:
      tags: [certificates]
      description: Revoked ones do not count. A new certificate counts a second later.
      parameters:
        - {name: days, in: query, description: Starting today., schema: {type: integer, minimum: 1, maximum: 400, default: 90}}
        - {name: by, in: query, schema: {type: string, enum: [day, week], default: week}}
      responses:
        '200':
          description: Days and weeks without any are left out.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [by, expiry]
                properties:
                  by: {type: string, enum: [day, week]}
                  expiry:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [from, issuer, profile, certificates, renewed]
                      properties:
                        from: {type: string, format: date, description: 'The day, or the first of seven.'}
                        issuer: {type: string}
                        profile: {type: string}
                        certificates: {type: integer, minimum: 0}
                        renewed: {type: integer, minimum: 0, description: 'Of them: a later certificate has the same names and profile.'}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/certificate-requests/{id}:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    get:
      tags: [certificates]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/CertificateRequest'}}}}
  /api/v1/certificates/{serial}:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [certificates]
      responses:
        '200': {description: The certificate., content: {application/json: {schema: {$ref: '#/components/schemas/Certificate'}}}}
  /api/v1/certificates/{serial}/certificate.pem:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [certificates]
      responses:
        '200': {description: The file., content: {application/pem-certificate-chain: {schema: {type: string, format: binary}}}}
  /api/v1/certificates/{serial}/certificate.der:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [certificates]
      responses:
        '200': {description: The file., content: {application/pkix-cert: {schema: {type: string, format: binary}}}}
  /api/v1/certificates/{serial}/certificate.p7c:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [certificates]
      responses:
        '200': {description: The file., content: {application/pkcs7-mime: {schema: {type: string, format: binary}}}}
  /api/v1/certificates/{serial}/revoke:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    post:
      tags: [certificates]
      description: |
        When the response arrives, the revocation is durable; the next CRL, seconds later, has it. It is safe to repeat: the
        first date and reason are kept, except that keyCompromise replaces another reason, and any reason replaces a hold.
        The certificate of a CA is refused with 403: officers must approve its revocation. After a restore, or a database
        rollback, a certificate may be missing from the database: without the certificate itself in the body the response is
        404. Any reason except superseded also covers the certificate's renewal chain, and keyCompromise all certificates of
        its key. If one of those cannot be revoked, the response is 409, and what was recorded stays.
        If the issuer's key is lost and the issuer is not revoked, the revocation is
        recorded and the response is 409 `unpublished`, because no CRL can carry it.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RevokeRequest'}}}
      responses:
        '200': {description: 'Revoked, now or before.', content: {application/json: {schema: {$ref: '#/components/schemas/Revoked'}}}}
        '202': {description: 'Revoked, now or before: this audit log has no entry for it, but its signature is that of an issuer.', content: {application/json: {schema: {type: object, additionalProperties: false, properties: {same_key: {$ref: '#/components/schemas/SameKey'}}}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/certificates/{serial}/release:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    post:
      tags: [certificates]
      description: |
        A certificate that was revoked with the reason certificateHold is good again, and so is the rest of its renewal chain.
        One that was revoked for any other reason stays revoked (409).
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: 'Good again.', content: {application/json: {schema: {$ref: '#/components/schemas/Released'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/revocations:
    post:
      tags: [certificates]
      description: |
        Give `serials`, or `query`, as `GET /api/v1/certificates?q=` accepts it (preview the matches there first), or `key`:
        the SHA-256 of its SubjectPublicKeyInfo in hex, or PEM of the public key, of a certificate or of a request. A key is
        blocked as well: it can no longer be certified. Each revocation has an entry of its own in the audit log. After an error
        some may be revoked, and the problem's `same_key` lists what stays valid with their compromised keys, as far as that can
        be found out; the same request may be repeated. If a search finds more than the `revoke_alone` setting allows,
        nothing is revoked yet: officers decide on these certificates and what they cover. `escaped` takes no `reason`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                serials: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}
                key: {type: string}
                query: {type: string}
                reason: {$ref: '#/components/schemas/Reason'}
                same_key: {type: boolean, description: 'With `only` and keyCompromise: do revoke the other certificates of the same keys.'}
                since: {$ref: '#/components/schemas/CompromisedSince'}
      responses:
        '200':
          description: The outcome.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [revoked, already, failed]
                properties:
                  revoked: {type: integer, description: Revoked by this request.}
                  revoked_ssh: {type: integer, description: SSH certificates that were revoked because they have one of the keys.}
                  already: {type: integer, description: Already revoked; dates and reasons are unchanged.}
                  failed:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [serial, type, detail]
                      properties:
                        serial: {type: string}
                        type: {type: string, format: uri, description: Problem type (RFC 9457).}
                        detail: {type: string}
                  same_key: {$ref: '#/components/schemas/SameKey'}
                  unpublished: {type: array, items: {type: string}, description: 'For each issuer whose key is lost: no CRL carries these revocations, and what to do.'}
        '202':
          description: Officers decide.
          headers: {Location: {description: Where the requester can poll for the outcome., schema: {type: string, format: uri}}}
          content: {application/json: {schema: {$ref: '#/components/schemas/CertificateRequest'}}}
  /api/v1/revocations/coverage:
    post:
      tags: [certificates]
      description: |
        It takes the body of `POST /api/v1/revocations`, and changes nothing. For a `key` it also lists that key's certificates,
        and for a `query` it counts the `matches`.
  /api/v1/revocations/preview:
    post:
      tags: [certificates]
      description: |
        It changes nothing. Give up to 1000 `serials` and `keys`, as for `POST /api/v1/revocations`. Signatures are those in the audit log, so
        only those of keys in the HSMs, and need the permission `ledger.read`. The audit log is searched backwards for about 10 seconds.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                serials: {type: array, maxItems: 1000, items: {type: string}}
                keys: {type: array, maxItems: 1000, items: {type: string}}
                key_name: {type: string, description: 'In place of `serials` and `keys`: a signing key. Needs `ledger.read`. To recall it, send the `serials` of the `versions` that are `covered` to `POST /api/v1/revocations`, with `same_key`.'}
                except: {type: array, items: {type: string}, description: 'With `key_name`: versions to leave alone.'}
                since: {type: string, format: date-time, description: 'When the keys were compromised; default: always.'}
                limit: {type: integer, minimum: 1, maximum: 1000, default: 100, description: How many signatures to list. All are counted.}
      responses:
        '200':
          description: The preview.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [certificates, keys_elsewhere]
                properties:
                  since: {type: string, format: date-time}
                  certificates: {$ref: '#/components/schemas/SameKey'}
                  more_certificates: {type: boolean, description: There are more than 1000.}
                  keys_elsewhere: {type: integer, description: 'Keys that are not in the HSMs, so that their signatures are not known.'}
                  signed_hidden: {type: boolean, description: The caller may not read the audit log.}
                  versions: {type: array, items: {$ref: '#/components/schemas/RecallVersion'}, description: 'With `key_name`: all versions of the key.'}
                  other_versions: {type: array, items: {$ref: '#/components/schemas/RecallVersion'}, description: 'A warning: these versions of the same keys have signed since too, or may have, and that would stay valid.'}
                  signed:
                    type: object
                    additionalProperties: false
                    required: [total, requesters, newest]
                    properties:
                      total: {type: integer}
                      requesters: {type: array, items: {type: object, additionalProperties: false, required: [requester, signatures], properties: {requester: {type: string}, signatures: {type: integer}}}}
                      newest:
                        type: array
                        items:
                          type: object
                          additionalProperties: false
                          required: [entry, at, op, requester]
                          properties:
                            entry: {type: integer, description: 'Its done entry, as in the receipt; its intent if none was found.'}
                            at: {type: string, format: date-time}
                            op: {type: string}
                            requester: {type: string}
                            file: {type: string, description: 'As the requester named it, until that is erased.'}
                            sha256: {type: string, description: Of the file before it was signed.}
                      unsearched: {type: integer, description: 'The time ran out before the entries below this one were read. `GET /api/v1/ledger/entries` with `key` and `before` continues there.'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/orders:
    get:
      tags: [acme]
      operationId: listACMEOrders
      description: |
        Like everything under `/api/v1/acme/`, only for roles that are not limited to an issuer or profile.
      parameters:
        - {name: status, in: query, description: 'An order that was not finished in time is invalid.', schema: {type: string, enum: [pending, ready, processing, valid, invalid]}}
        - {name: account, in: query, description: Id of an account., schema: {type: string}}
        - {name: name, in: query, description: 'A complete name in the order.', schema: {type: string}}
        - {$ref: '#/components/parameters/Before'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [orders], properties: {orders: {type: array, items: {$ref: '#/components/schemas/ACMEOrder'}}, next: {type: string, format: uri, description: The next page; absent on the last.}}}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/orders/{id}:
    parameters: [{name: id, in: path, required: true, description: Id of the order., schema: {type: string, maxLength: 64}, example: 4bX0yJ1mQ2uF8sT7wZk3dA}]
    get:
      tags: [acme]
      operationId: showACMEOrder
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [order, account, authorizations, refused, remedy], properties: {order: {$ref: '#/components/schemas/ACMEOrder'}, account: {$ref: '#/components/schemas/ACMEAccount'}, authorizations: {type: array, items: {$ref: '#/components/schemas/ACMEAuthorization'}}, refused: {type: array, description: 'Requests about it, newest first.', items: {$ref: '#/components/schemas/ACMERefused'}}, remedy: {type: string, description: 'In plain words; empty: nothing is wrong.'}}}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/challenges/{id}/test:
    parameters: [{name: id, in: path, required: true, description: Id of the challenge., schema: {type: string, maxLength: 64}, example: 4bX0yJ1mQ2uF8sT7wZk3dA}]
    post:
      tags: [acme]
      operationId: testACMEChallenge
      description: |
        Reports whether it would succeed now. It changes nothing: an order that failed stays failed (RFC 8555 §7.1.6).
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [proved, steps], properties: {proved: {type: boolean}, problem: {type: string}, remedy: {type: string}, steps: {type: array, items: {$ref: '#/components/schemas/ACMEStep'}}}}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/accounts:
    get:
      tags: [acme]
      operationId: listACMEAccounts
      parameters:
        - {$ref: '#/components/parameters/Before'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [accounts], properties: {accounts: {type: array, items: {$ref: '#/components/schemas/ACMEAccount'}}, next: {type: string, format: uri, description: The next page; absent on the last.}}}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/accounts/{id}:
    parameters: [{name: id, in: path, required: true, description: Id of the account., schema: {type: string, maxLength: 64}, example: 4bX0yJ1mQ2uF8sT7wZk3dA}]
    get:
      tags: [acme]
      operationId: showACMEAccount
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [account, refused], properties: {account: {$ref: '#/components/schemas/ACMEAccount'}, refused: {type: array, items: {$ref: '#/components/schemas/ACMERefused'}}}}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/accounts/{id}/deactivate:
    parameters: [{name: id, in: path, required: true, description: Id of the account., schema: {type: string, maxLength: 64}, example: 4bX0yJ1mQ2uF8sT7wZk3dA}]
    post:
      tags: [acme]
      description: |
        Its certificates remain valid; `acct:` finds them.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/eab:
    get:
      tags: [acme]
      parameters:
        - {$ref: '#/components/parameters/Before'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [bindings], properties: {bindings: {type: array, items: {$ref: '#/components/schemas/Binding'}}, next: {type: string, format: uri, description: The next page; absent on the last.}}}}}}
        '400': {$ref: '#/components/responses/Problem'}
    post:
      tags: [acme]
      operationId: makeBinding
      description: |
        Only this response has the key, `hmac_key`.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [lifetime], properties: {provisioner: {type: string, description: 'If omitted: default.'}, label: {type: string, maxLength: 200, description: Whom it is for.}, group: {type: string, description: 'A group of the provisioner; its accounts get the rights of that group.'}, reusable: {type: boolean, description: For any number of accounts.}, lifetime: {type: integer, minimum: 60, maximum: 31622400, description: Seconds.}}}}}
      responses:
        '201': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Binding'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/eab/{id}/revoke:
    parameters: [{name: id, in: path, required: true, description: The kid., schema: {type: string, maxLength: 64}, example: 4bX0yJ1mQ2uF8sT7wZk3dA}]
    post:
      tags: [acme]
      operationId: revokeBinding
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/acme/problems/{id}:
    parameters: [{name: id, in: path, required: true, description: Id of the problem., schema: {type: string, maxLength: 64}, example: 4bX0yJ1mQ2uF8sT7wZk3dA}]
    get:
      tags: [acme]
      operationId: showACMEProblem
      description: |
        The `instance` of ACME's problem documents ends in its id. Those that clients recover from automatically, like
        badNonce, are not kept.
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/ACMERefused'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/renewals:
    post:
      tags: [acme]
      description: |
        Give one of `serials`, `query`, as `GET /api/v1/certificates?q=` accepts it, and `issuer`. Clients see it when they
        next poll, within hours. Revoked and expired certificates in a search are skipped. Certificates that are issued later
        are not affected. After an error the same request may be repeated.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [start, end], properties: {serials: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}, query: {type: string}, issuer: {type: string}, start: {type: string, format: date-time}, end: {type: string, format: date-time}, explanation: {type: string, format: uri, description: A page that explains why.}, waves: {type: integer, minimum: 0, maximum: 1000, description: 'With `issuer`: the window is split into this many waves, and each certificate is assigned to one.'}}}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, properties: {certificates: {type: integer, description: 'How many; absent: all certificates of the issuer.'}}}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/blocked-keys:
    get:
      tags: [certificates]
      description: Includes those of certificates that were revoked for keyCompromise.
      parameters:
        - {name: before, in: query, description: Where the page begins; taken from `next`., schema: {type: integer, minimum: 1}}
      responses:
        '200':
          description: One page.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [keys]
                properties:
                  keys:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [key, reason, at]
                      properties:
                        key: {type: string, pattern: '^[0-9a-f]{64}$', description: SHA-256 of its SubjectPublicKeyInfo.}
                        reason: {type: string}
                        at: {type: string, format: date-time}
                  ssh_keys:
                    type: array
                    description: On the last page, the keys that were revoked for SSH. They are blocked too, and cannot be unblocked.
                    items:
                      type: object
                      additionalProperties: false
                      required: [key, reason, at]
                      properties:
                        key: {type: string, pattern: '^SHA256:', description: Its SSH fingerprint.}
                        reason: {type: string}
                        at: {type: string, format: date-time}
                  next: {type: string, format: uri, description: The next page; absent on the last.}
        '400': {$ref: '#/components/responses/Problem'}
    post:
      tags: [certificates]
      description: The key then proves nothing here either. Its existing certificates are not revoked; `POST /api/v1/revocations` with the key revokes them too. It is safe to repeat.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key, reason]
              properties:
                key: {type: string, description: 'SHA-256 of its SubjectPublicKeyInfo in hex, or PEM of the public key, of a certificate or of a request.'}
                reason: {type: string, minLength: 1, maxLength: 200, description: Human-readable; recorded in the audit log.}
      responses:
        '200': {description: 'Blocked, now or before.', content: {application/json: {schema: {$ref: '#/components/schemas/KeyHash'}}}}
  /api/v1/blocked-keys/{key}/unblock:
    parameters:
      - {name: key, in: path, required: true, description: SHA-256 of its SubjectPublicKeyInfo in hex., schema: {type: string}}
    post:
      tags: [certificates]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [reason], properties: {reason: {type: string, minLength: 1, maxLength: 200}}}}}
      responses:
        '200': {description: Free again., content: {application/json: {schema: {$ref: '#/components/schemas/KeyHash'}}}}
  /api/v1/certificates/{serial}/evidence:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [certificates]
      operationId: certificateEvidence
      description: Who asked and how, ACME order and authorizations with their proofs, digests of request and profile, what the linter said. The digest of all of it is in the audit log.
      responses:
        '200':
          description: One fact per line; names may appear several times.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [facts]
                properties:
                  facts: {type: array, items: {type: object, additionalProperties: false, required: [name, value], properties: {name: {type: string}, value: {type: string}}}}
  /api/v1/certificates/{serial}/proof:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [ledger]
      responses:
        '200': {description: 'Index, hashes and checkpoint.', content: {text/plain: {schema: {type: string}}}}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/certificates/{serial}/proof.json:
    parameters: [{$ref: '#/components/parameters/Serial'}]
    get:
      tags: [ledger]
      responses:
        '200': {description: Entry 0 and the proof., content: {application/json: {schema: {type: object, required: [version, genesis, proof], properties: {version: {type: integer}, genesis: {type: string, format: byte}, proof: {type: string, description: C2SP tlog-proof}}}}}}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/token:
    post:
      tags: [documents]
      description: |
        Token exchange (RFC 8693). A login says which jobs get in. The response's token
        lasts at most ten minutes, and can only sign.
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded: {schema: {$ref: '#/components/schemas/TokenExchange'}}
          application/json: {schema: {$ref: '#/components/schemas/TokenExchange'}}
      responses:
        '200':
          description: Send it as `Authorization` with the scheme Bearer.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [access_token, issued_token_type, token_type, expires_in]
                properties:
                  access_token: {type: string}
                  issued_token_type: {type: string}
                  token_type: {type: string, enum: [Bearer]}
                  expires_in: {type: integer, description: Seconds.}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/sign/cms:
    post:
      tags: [documents]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [sha256]
              properties:
                sha256: {type: string, pattern: '^[0-9A-Fa-f]{64}$', description: SHA-256 of the document.}
                key: {type: string, description: Name of a document key., default: document}
                timestamp: {type: boolean, description: 'true requires a timestamp (RFC 3161), and false declines it. By default, there is one.'}
      responses:
        '201':
          description: The signature is durable and in the audit log.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [cms, signed_at, receipt]
                properties:
                  cms: {type: string, contentEncoding: base64, description: DER of a detached SignedData.}
                  signed_at: {type: string, format: date-time}
                  receipt: {$ref: '#/components/schemas/Receipt'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/sign/attributes:
    post:
      tags: [documents]
      operationId: signFile
      description: |
        The file stays where it is: `statement` gives its format and digests, and the server builds what the key signs.
        `chancery sign` and `chancery-sign` make the statement and put the signature where it belongs. With an
        `Idempotency-Key`, the same request gets the same signature again.
      parameters: [{$ref: '#/components/parameters/IdempotencyKey'}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [statement]
              properties:
                key: {type: string, description: Name of a signing key., default: document}
                statement: {$ref: '#/components/schemas/Statement'}
                timestamp: {type: boolean, description: 'true requires a timestamp (RFC 3161), and false declines it. By default, there is one wherever the format allows.'}
                reason: {type: string, description: 'For the officers, if the policy of the key requires their approval.'}
                dry_run: {type: boolean, description: Only report whether it would be signed., default: false}
                release: {type: string, description: 'ID of an approved request of `/api/v1/sign/releases` that lists the file. Each of its files is signed once, however often it is asked for.'}
                checked: {type: boolean, description: 'The file was sent to `/api/v1/sign/checks`, and the audit log is to say so.', default: false}
      responses:
        '200': {description: A dry run; it would be signed., content: {application/json: {schema: {type: object, additionalProperties: false, required: [approval], properties: {approval: {type: boolean, description: Officers would have to approve it.}}}}}}
        '201': {description: The signature is durable and in the audit log., content: {application/json: {schema: {$ref: '#/components/schemas/Signature'}}}}
        '202': {description: 'Officers decide; poll Location for the outcome. With `waits_for`, a second builder must send the same; repeat the request.', content: {application/json: {schema: {$ref: '#/components/schemas/SigningRequest'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/sign/releases:
    post:
      tags: [documents]
      operationId: askForRelease
      description: |
        For keys whose policy requires approval. Once the request is `done`, collect each signature from `/api/v1/sign/attributes`,
        with its ID as `release`, until a day after the request's expiry. A list has at most 10,000 signatures and 32 MiB.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key, files]
              properties:
                key: {type: string}
                timestamp: {type: boolean, description: 'true requires a timestamp (RFC 3161), and false declines it. By default, there is one wherever the format allows.'}
                reason: {type: string}
                continues: {type: string, description: 'ID of an earlier request of the caller. It is the answer if it still stands and has all the files.'}
                recipe: {$ref: '#/components/schemas/Recipe'}
                files: {type: array, items: {$ref: '#/components/schemas/ReleaseFile'}}
      responses:
        '202': {description: Poll Location for the outcome., content: {application/json: {schema: {$ref: '#/components/schemas/SigningRequest'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/sign/releases/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    get:
      tags: [documents]
      operationId: getReleaseFiles
      description: The request's `list_sha256` is the hash of this list. It is kept for 30 days.
      responses:
        '200':
          description: The list.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [recipe, files]
                properties:
                  recipe: {$ref: '#/components/schemas/Recipe'}
                  files: {type: array, items: {$ref: '#/components/schemas/ReleaseFile'}}
  /api/v1/sign/releases/{id}/mismatches:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    get:
      tags: [documents]
      operationId: listReleaseMismatches
      responses:
        '200':
          description: The files that differ, for all approvers.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mismatches'}
    post:
      tags: [documents]
      operationId: reportReleaseMismatches
      description: Positions in the list of files count from 0. A matching file withdraws your earlier report, and does not count as checked.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                matching: {type: array, items: {type: integer}}
                differing: {type: array, items: {type: integer}}
      responses:
        '200':
          description: The files that differ, for all approvers.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mismatches'}
  /api/v1/sign/checks:
    post:
      tags: [documents]
      description: |
        The server compares what the requester says about a file with the file itself, and remembers for a day that they agree.
        It keeps no file. With `release`, the file is an approved package whose content has been signed; its own signature can
        then be collected.
      parameters: [{name: key, in: query, description: 'Name of the key; default: document.', schema: {type: string}}]
      requestBody:
        required: true
        content:
          multipart/form-data:
            schema:
              type: object
              required: [request, file]
              properties:
                request: {type: string, description: 'Comes first. JSON with `timestamp`, `release`, `recipe` (a Recipe) and `file` (a ReleaseFile).'}
                file: {type: string, format: binary}
      responses:
        '204': {description: They agree.}
        '400': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '415': {$ref: '#/components/responses/Problem'}
        '507': {$ref: '#/components/responses/Later'}
  /api/v1/sign/file:
    post:
      tags: [documents]
      operationId: signWholeFile
      description: |
        For clients that cannot run `chancery-sign`, which hashes files where they are and sends none. The response is the
        signed file, or the signature if its format puts that beside the file (Chancery-Format says which). A file that is
        not what its name says is refused. Keys whose signatures officers approve cannot be used here. `field.NAME` is an
        option of the format, such as `field.reason` for pdf.
      parameters:
        - {name: key, in: query, description: 'Name of the key; default: document.', schema: {type: string}}
        - {name: format, in: query, description: 'Default: detected from the file.', schema: {type: string}}
        - {name: timestamp, in: query, schema: {type: boolean}}
        - {name: replace, in: query, description: Remove the signatures of others., schema: {type: boolean}}
        - {name: level, in: query, description: 'Level of the signature in a PDF (PAdES); B-LT and B-LTA embed long-term validation data in the document. A repeated request gets the same signature with newer proofs.', schema: {type: string, enum: [B-B, B-T, B-LT, B-LTA]}}
        - {name: name, in: query, description: 'The file name, such as app.ps1. Scripts can be identified reliably only by name: without name and format, the response for what looks like one is 400.', schema: {type: string, maxLength: 255}}
        - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody: {required: true, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '201':
          description: The signed file, or its signature.
          headers:
            Chancery-Format: {required: true, schema: {type: string}}
            Chancery-Receipt: {required: true, description: 'JSON, as `receipt` elsewhere.', schema: {type: string}}
            Location: {required: true, description: Of the signature alone., schema: {type: string}}
          content: {application/octet-stream: {schema: {type: string, format: binary}}}
        '400': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '507': {$ref: '#/components/responses/Later'}
  /api/v1/sign/digest:
    post:
      tags: [documents]
      description: The server cannot tell what the digest is of. Keys of the purpose `digest` sign such digests and nothing else; the PKCS#11 agent uses them.
      parameters: [{$ref: '#/components/parameters/IdempotencyKey'}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key, hash, digest]
              properties:
                key: {type: string}
                spki_sha256: {type: string, description: 'As the list of keys has it. The request is refused if the key was rotated since.'}
                hash: {enum: [sha256, sha384, sha512], type: string}
                digest: {type: string, format: byte}
      responses:
        '201': {description: 'PKCS #1 v1.5 of an RSA key, ASN.1 of an ECDSA key.', content: {application/json: {schema: {$ref: '#/components/schemas/Signature'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/sign/batched:
    post:
      tags: [documents]
      operationId: signBatched
      description: As `/api/v1/sign/digest`, for high rates such as TLS handshakes. The audit log lists the use, but the signature is not stored, and a repeated request signs again. Signatures come in the order of the digests; there are fewer if the key's quota or its hourly signing limit runs out among them.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key, hash, digests]
              properties:
                key: {type: string}
                spki_sha256: {type: string, description: 'As the list of keys has it. The request is refused if the key was rotated since.'}
                hash: {enum: [sha256, sha384, sha512], type: string}
                digests: {type: array, minItems: 1, maxItems: 32, items: {type: string, format: byte}}
      responses:
        '200': {description: 'PKCS #1 v1.5 of an RSA key, ASN.1 of an ECDSA key.', content: {application/json: {schema: {type: object, required: [signatures], properties: {signatures: {type: array, items: {type: object, required: [signature, entry, use], properties: {signature: {type: string, format: byte}, entry: {type: integer}, use: {type: integer}}}}}}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/seal:
    post:
      tags: [sealing]
      operationId: seal
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SealRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Sealed'}}}}
  /api/v1/sealing/data-key:
    post:
      tags: [sealing]
      operationId: dataKey
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SealRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Sealed'}}}}
  /api/v1/sealing/reseal:
    post:
      tags: [sealing]
      operationId: reseal
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SealRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Sealed'}}}}
  /api/v1/sealing/open:
    post:
      tags: [sealing]
      operationId: open
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SealRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Sealed'}}}}
  /api/v1/sealing/decrypt:
    post:
      tags: [sealing]
      operationId: decrypt
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/DecryptRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Sealed'}}}}
  /api/v1/sealing/access-key:
    get:
      tags: [sealing]
      operationId: accessKey
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/AccessKey'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/keys:
    get:
      tags: [sealing]
      operationId: sealingKeys
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/SealingKeys'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/keys/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [sealing]
      operationId: sealingKey
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/SealingKey'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/keys/{name}/pending:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - {name: version, in: query, schema: {type: integer}}
      - {name: before, in: query, schema: {type: integer}}
    get:
      tags: [sealing]
      operationId: sealingPending
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/KeyUses'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/objects:
    parameters:
      - {name: family, in: query, schema: {type: string}}
      - {name: label, in: query, schema: {type: string}}
    get:
      tags: [sealing]
      operationId: objects
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Objects'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/objects/create:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/NewObject'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Object'}}}}
  /api/v1/sealing/objects/read:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ObjectRead'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/ObjectResult'}}}}
  /api/v1/sealing/objects/use:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ObjectUse'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/ObjectResult'}}}}
  /api/v1/sealing/tenant-keys:
    parameters:
      - {name: family, in: query, schema: {type: string}}
      - {name: q, in: query, description: Part of a name or of the ID., schema: {type: string}}
      - {name: before, in: query, description: From `next`., schema: {type: string}}
      - {name: limit, in: query, schema: {type: integer}}
    get:
      tags: [sealing]
      operationId: tenantKeys
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeys'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/tenant-keys/show:
    parameters:
      - {name: key, in: query, description: A name or the ID., schema: {type: string}}
      - {name: period, in: query, schema: {type: string, default: 30d}}
    get:
      tags: [sealing]
      operationId: tenantKey
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sealing/tenant-keys/create:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeyRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
  /api/v1/sealing/tenant-keys/rotate:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeyRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
  /api/v1/sealing/tenant-keys/destroy:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeyRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
  /api/v1/sealing/tenant-keys/disable:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeyRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
  /api/v1/sealing/tenant-keys/enable:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeyRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
  /api/v1/sealing/tenant-keys/recover:
    post:
      tags: [sealing]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TenantKeyRequest'}}}}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/TenantKey'}}}}
  /api/v1/sealing/ciphertexts/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {name: before, in: query, schema: {type: integer}}
    get:
      tags: [sealing]
      operationId: ciphertextHistory
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/KeyUses'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /v1/{path}:
    parameters:
      - {name: path, in: path, required: true, schema: {type: string}}
    get:
      tags: [sealing]
      operationId: vaultRead
      summary: Vault API, with X-Vault-Token; also by LIST
      responses:
        default: {description: As that protocol defines it; see docs/encryption/compatible-apis.md#vault-transit-api.}
    post:
      tags: [sealing]
      operationId: vaultWrite
      summary: Vault API, also by PUT
      responses:
        default: {description: As that protocol defines it; see docs/encryption/compatible-apis.md#vault-transit-api.}
  /api/v1/cpix/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: An encryption key. `NAME` is always its version 1, and `NAME.v2` its version 2.
        schema: {type: string}
    post:
      tags: [sealing]
      description: |
        Fills in a CPIX 2.3 document; see docs/encryption/drm.md. It also needs the permission `data.seal` on the key. The token
        may be sent as the password of Basic authentication, with any user name.
      parameters:
        - {name: X-Speke-Version, in: header, description: Applies the rules of SPEKE., schema: {type: string, enum: ['2.0']}}
      requestBody: {required: true, content: {application/xml: {schema: {type: string}}}}
      responses:
        '200': {description: The document with its keys and signalling., content: {application/xml: {schema: {type: string}}}}
        '400': {$ref: '#/components/responses/Problem'}
        '422':
          description: An error whose text SPEKE prescribes.
          headers:
            X-Chancery-Cause: {description: What the text does not say., schema: {type: string}}
          content: {text/plain: {schema: {type: string}}}
  /xks/{path}:
    parameters:
      - {name: path, in: path, required: true, schema: {type: string}}
    get:
      tags: [sealing]
      operationId: xksGet
      summary: Always 405, as XKS requires
      responses:
        default: {description: As that protocol defines it; see docs/encryption/compatible-apis.md#aws-kms-api.}
    post:
      tags: [sealing]
      operationId: xks
      summary: AWS external key store proxy, with Signature Version 4
      responses:
        default: {description: As that protocol defines it; see docs/encryption/compatible-apis.md#aws-kms-api.}
  /api/v1/sign/validation:
    post:
      tags: [documents]
      operationId: validationData
      description: |
        For PAdES B-LT: the CAs above the certificates of a document's signers and time-stamping authorities, and a CRL for
        each that is not a root. Certificates from other CAs are skipped. `chancery-sign sign --level B-LT` puts it into the
        document.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key, certificates]
              properties:
                key: {type: string}
                certificates: {type: array, minItems: 1, maxItems: 64, items: {type: string, format: byte}}
      responses:
        '200':
          description: Certificates and CRLs, DER.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [certificates, crls]
                properties:
                  certificates: {type: array, items: {type: string, format: byte}}
                  crls: {type: array, items: {type: string, format: byte}}
  /api/v1/sign/timestamp:
    post:
      tags: [documents]
      operationId: stampDocument
      description: For PAdES B-LTA, from the authority that the key's policy names.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              x-subset: true
              required: [key, hash, digest]
              properties:
                key: {type: string}
                hash: {enum: [sha256, sha384, sha512], type: string}
                digest: {type: string, format: byte}
      responses:
        '201':
          description: An RFC 3161 token.
          content: {application/json: {schema: {type: object, additionalProperties: false, required: [token], properties: {token: {type: string, format: byte}}}}}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/verify:
    post:
      tags: [documents]
      description: |
        Checked against the roots and OpenPGP keys of this CA and what it knows of its certificates. The body is the file, or
        a form with the parts `file` and `signature`. A file without a valid signature is not an error: `valid` is false.
      parameters:
        - {name: format, in: query, description: 'Default: detected from the file.', schema: {type: string, maxLength: 255}}
        - {name: name, in: query, description: 'The file name, if its format needs it.', schema: {type: string, maxLength: 255}}
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
          multipart/form-data: {schema: {type: object, required: [file], properties: {file: {type: string, format: binary}, signature: {type: string, format: binary}}}}
      responses:
        '200': {description: The report., content: {application/json: {schema: {$ref: '#/components/schemas/Examined'}}}}
        '400': {$ref: '#/components/responses/Problem'}
        '413': {$ref: '#/components/responses/Problem'}
        '507': {$ref: '#/components/responses/Later'}
  /signserver/rest/v1/workers/{name}/process:
    post:
      tags: [documents]
      operationId: signAsWorker
      summary: Sign a bare digest, for clients of SignServer like jsign
      description: Like `POST /api/v1/sign/digest`, in the form that clients of Keyfactor's SignServer know; a worker is a key of the purpose `digest`. It needs a certificate of the profile `code-signing`, or one in its policy.
      parameters: [{name: name, in: path, required: true, schema: {type: string}}, {$ref: '#/components/parameters/IdempotencyKey'}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [data, encoding, metaData]
              properties:
                data: {type: string, format: byte, description: The digest.}
                encoding: {type: string, enum: [BASE64]}
                metaData:
                  type: object
                  additionalProperties: {type: string}
                  required: [USING_CLIENTSUPPLIED_HASH, CLIENTSIDE_HASHDIGESTALGORITHM]
                  properties:
                    USING_CLIENTSUPPLIED_HASH: {type: string, enum: ['true']}
                    CLIENTSIDE_HASHDIGESTALGORITHM: {type: string, enum: [SHA-256, SHA-384, SHA-512]}
      responses:
        '200':
          description: The signature, and the certificate that belongs to it.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [archiveId, requestId, metaData, data, signerCertificate]
                properties:
                  archiveId: {type: string}
                  requestId: {type: string}
                  metaData: {type: object}
                  data: {type: string, format: byte}
                  signerCertificate: {type: string, format: byte, description: DER.}
        '400': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
  /api/v1/sign/requests:
    get:
      tags: [documents]
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 500, default: 50}}
        - {name: before, in: query, description: Taken from the link to the next page., schema: {type: integer}}
      responses:
        '200':
          description: A page; it can be short, or empty, and yet have a next one.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [signatures]
                properties:
                  signatures:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [entry, key, format, sha256, signed_at, timestamped]
                      properties:
                        entry: {type: integer, description: Audit log entry index.}
                        key: {type: string}
                        format: {type: string}
                        sha256: {type: string, pattern: '^[0-9a-f]{64}$', description: 'Hash of the file, as the requester states it unless the file was uploaded.'}
                        signed_at: {type: string, format: date-time}
                        timestamped: {type: boolean}
                  next: {type: string, format: uri}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/sign/requests/{id}:
    get:
      tags: [documents]
      operationId: signingRequest
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses:
        '200': {description: 'Its state, and the signature once it is available.', content: {application/json: {schema: {$ref: '#/components/schemas/SigningRequest'}}}}
  /api/v1/sign/keys:
    get:
      tags: [documents]
      operationId: signingKeys
      responses:
        '200': {description: By name., content: {application/json: {schema: {type: object, additionalProperties: false, required: [keys], properties: {keys: {type: array, items: {$ref: '#/components/schemas/SigningKey'}}}}}}}
  /api/v1/sign/keys/{name}:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [documents]
      operationId: signingKey
      responses:
        '200': {description: The key., content: {application/json: {schema: {$ref: '#/components/schemas/SigningKey'}}}}
  /tsa:
    post:
      tags: [published]
      operationId: timestamp
      summary: A time-stamp (RFC 3161 §3.4)
      description: 'Refusals are those of RFC 3161, with status 200. `openssl ts -query -data FILE -sha256 -cert` makes a request.'
      parameters:
        - {name: algorithm, in: query, description: 'Prefer a key of this kind. Without it, an ML-DSA key signs only if there is no other.', schema: {type: string, enum: [ML-DSA]}}
      requestBody: {required: true, content: {application/timestamp-query: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: A TimeStampResp., content: {application/timestamp-reply: {schema: {type: string, format: binary}}}}
        default: {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members:
    get:
      tags: [hsm]
      operationId: listMembers
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/HSMMembers'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members/{name}:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      operationId: showMember
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/HSMMember'}}}}
  /api/v1/hsm/members/{name}/drain:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: drainMember
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Drain'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members/{name}/fence:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: fenceMember
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members/{name}/admit:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: admitMember
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members/{name}/activate:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: activateMember
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Activate'}}}
      responses:
        '202': {description: Officers can give their shares now., content: {application/json: {schema: {$ref: '#/components/schemas/Collection'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members/{name}/deactivate:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: deactivateMember
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/members/{name}/doctor:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: diagnoseMember
      description: Runs alongside the running worker. The PIN is tried once, and not if one more wrong PIN would lock the token.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: What was found., content: {application/json: {schema: {$ref: '#/components/schemas/Diagnosis'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/candidates:
    get:
      tags: [hsm]
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, required: [candidates], properties: {candidates: {type: array, items: {type: string}}}}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/candidates/{name}:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      operationId: candidate
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Candidate'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/backups:
    get:
      tags: [hsm]
      operationId: listBackups
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/BackupRecipients'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/backup-candidates/{name}:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      operationId: backupCandidate
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/BackupCandidate'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/backups/{name}/manifest:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: makeManifest
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/BackupManifest'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/backups/{name}/verify:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/BackupChecks'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/backups:
    post:
      tags: [hsm]
      operationId: writeBackup
      description: A destination that did not get the backup has `error` instead of `name`. Without destinations the response is 409.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WriteBackup'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/BackupSets'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/verify:
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Drift'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/ceremonies:
    get:
      tags: [hsm]
      operationId: ceremonies
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Ceremonies'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/hsm/ceremonies/{id}/shares:
    parameters: [{$ref: '#/components/parameters/CeremonyID'}]
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Share'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/inspect:
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Inspect'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/AdoptReport'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/import-sessions:
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ImportRequest'}}}
      responses:
        '200': {description: Wrap the PKCS 8 PrivateKeyInfo to this key before it expires., content: {application/json: {schema: {$ref: '#/components/schemas/ImportTerms'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/import-sessions/close:
    post:
      tags: [hsm]
      responses:
        '200': {description: No import session is open., content: {application/json: {schema: {type: object}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Key'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/disable:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/certificate-request:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      operationId: askForCertificate
      description: A PKCS#10 request (RFC 2986). An issuer's key has its own name, and the officers adopt the certificate that comes back (adopt-issuer); that of a key for code, documents or time-stamps goes into the key's policy.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, properties: {subject: {type: [object, string, 'null'], description: 'Not for issuers. A text is read as RFC 4514 or OpenSSL write names.', additionalProperties: {type: string}, examples: [{O: Corp, CN: Corp Releases}]}}}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [csr], properties: {csr: {type: string, format: byte, description: DER.}}}}}}
  /api/v1/keys/{name}/enable:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/versions:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      operationId: keyVersions
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/KeyVersions'}}}}
  /api/v1/keys/{name}/activity:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      operationId: keyActivity
      parameters:
        - name: period
          in: query
          description: Such as today, yesterday, 90d, 12m, 1y, this-week, last-month, last-year, 2026, 2026-12, 2026-Q4 or all.
          schema: {type: string, default: 30d}
        - {name: from, in: query, description: 'The first day in UTC, instead of a period.', schema: {type: string, format: date}}
        - {name: to, in: query, description: The last day., schema: {type: string, format: date}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/KeyActivity'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/impact:
    parameters: [{$ref: '#/components/parameters/Name'}]
    get:
      tags: [hsm]
      operationId: keyImpact
      parameters:
        - {name: of, in: query, schema: {type: string, enum: [disable, retire, destroy], default: disable}}
        - {name: version, in: query, description: Absent means the one that has the name., schema: {type: integer}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/KeyImpact'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/rotate:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [approvals]
      operationId: proposeKeyRotation
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RotateRequest'}}}
      responses:
        '202':
          description: The proposal waits for the officers.
          headers:
            Location: {required: true, description: URL of the proposal., schema: {type: string, format: uri}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Approval'}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/describe:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/keys/{name}/confirm-backup:
    parameters: [{$ref: '#/components/parameters/Name'}]
    post:
      tags: [hsm]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Because'}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/descendants:
    get:
      tags: [certificates]
      description: |
        It follows service accounts, invitations, external account keys and renewals, and changes nothing. The role must not be
        limited to an issuer or a profile. Every valid certificate of a device or of a renewal is read, which can take minutes.
      parameters:
        - name: of
          in: query
          required: true
          description: '`machine:NAME`, `officer:NAME`, `oidc:SUBJECT`, `login:NAME/ROLE`, `admin-token`, `acme:ACCOUNT`, `eab:KID`, `invitation:ID`, `cert:SERIAL` or `ssh:SERIAL`.'
          schema: {type: string}
        - {name: since, in: query, description: Leaves out what the credential had obtained before., schema: {type: string, format: date-time}}
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [descendants]
                properties:
                  descendants: {type: array, items: {$ref: '#/components/schemas/Descendant'}}
                  untraced: {type: array, items: {$ref: '#/components/schemas/Descendant'}, description: 'What needs a decision: it may or may not descend from the credential, or its revocation would stop another service account.'}
                  hidden_accounts: {type: integer, description: 'Service accounts that are left out, as the caller lacks `machines.read`.'}
        '400': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/algorithms:
    get:
      tags: [certificates]
      description: |
        Only what the caller may read is counted; keys need `keys.read`. If counting takes more than two seconds, the response is
        503 until it is done, and its result is then reused for five minutes.
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/AlgorithmReport'}}}}
  /api/v1/algorithms/cbom:
    get:
      tags: [certificates]
      responses:
        '200': {description: CycloneDX 1.6., content: {application/vnd.cyclonedx+json: {schema: {type: object}}}}
  /api/v1/keys:
    get:
      tags: [hsm]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Keys'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
    post:
      tags: [approvals]
      description: |
        The response is the proposal that waits for them; the key is generated when enough have approved. An officer who asks
        makes the proposal, signs it with decision "request" and sends both; otherwise the caller is the requester.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/KeyRequest'}}}
      responses:
        '202':
          description: The proposal waits for the officers.
          headers:
            Location: {required: true, description: URL of the proposal., schema: {type: string, format: uri}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Approval'}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/approvals:
    get:
      tags: [approvals]
      parameters:
        - {name: state, in: query, description: Only proposals in this state., schema: {$ref: '#/components/schemas/ApprovalState'}}
      responses:
        '200': {description: At most 200 proposals., content: {application/json: {schema: {$ref: '#/components/schemas/ApprovalList'}}}}
        '400': {$ref: '#/components/responses/Problem'}
    post:
      tags: [approvals]
      operationId: proposeAction
      description: |
        The response is the proposal that waits for them; it is carried out when enough have approved. An officer who asks
        makes the proposal, signs it with decision "request" and sends both; otherwise the caller is the requester.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ProposalRequest'}}}
      responses:
        '202':
          description: The proposal waits for the officers.
          headers:
            Location: {required: true, description: URL of the proposal., schema: {type: string, format: uri}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Approval'}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/approvals/terms:
    post:
      tags: [approvals]
      description: |
        Once there are signing limits, a request that changes a policy, or brings a key or a CA, has their change in the field
        `terms` of its parameters. An officer who asks signs the parameters of the response. For other requesters the server adds
        the terms itself. Nothing is stored.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RequestDraft'}}}
      responses:
        '200': {description: The request with its terms., content: {application/json: {schema: {$ref: '#/components/schemas/RequestDraft'}}}}
  /api/v1/hsm/ceilings:
    get:
      tags: [approvals]
      operationId: getCeilings
      description: The action set-ceilings, which has no parameters, asks the officers for the difference.
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Ceilings'}}}}
  /api/v1/approvals/{id}:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    get:
      tags: [approvals]
      parameters:
        - {name: brief, in: query, description: Add the request in words., schema: {type: boolean}}
      responses:
        '200': {description: The proposal., content: {application/json: {schema: {$ref: '#/components/schemas/Approval'}}}}
  /api/v1/approvals/{id}/proof.json:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    get:
      tags: [approvals]
      description: |
        The proof bundle of the request's closing entry. No checkpoint follows the retirement of the cluster, so that request has the
        proof of an HSM's retirement instead. `keys` is present if only HSMs that were added later have signed the checkpoint.
      responses:
        '200': {description: Entry 0 and the proof., content: {application/json: {schema: {type: object, required: [version, genesis, proof], properties: {version: {type: integer}, genesis: {type: string, format: byte}, proof: {type: string, description: C2SP tlog-proof}, replacement: {type: object}, keys: {type: array, items: {type: string, description: C2SP tlog-proof of the generation of a checkpoint key}}}}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/approvals/{id}/votes:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    post:
      tags: [approvals]
      operationId: voteOnApproval
      description: |
        The signature is ECDSA P-256 with SHA-256 over the text "chancery/approval/v1", a line feed, the 64 hex digits of the
        approval digest, a line feed; `chancery approve sign` makes it. The last approval that is needed starts the act,
        which continues after the response: poll the proposal until its state is done or failed.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Vote'}}}
      responses:
        '200': {description: The vote is durable and in the audit log., content: {application/json: {schema: {$ref: '#/components/schemas/Approval'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/approvals/{id}/cancel:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    post:
      tags: [approvals]
      responses:
        '200': {description: The proposal is cancelled., content: {application/json: {schema: {$ref: '#/components/schemas/Approval'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/officers:
    get:
      tags: [officers]
      parameters:
        - {name: earlier, in: query, schema: {type: string}, description: 'The digest of the list of users that a request names. The response has that list of users too, if people were only added since.'}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Officers'}}}}
  /api/v1/enrolments:
    post:
      tags: [officers]
      description: The link works once. Its passkeys take effect when the officers approve the action change-roster.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name]
              properties:
                name: {type: string, description: Name of the officer.}
                roles: {type: array, items: {type: string}, description: 'Each with its limits, as signer,key=release; none: those that the officer has.'}
                lifetime: {type: integer, minimum: 0, description: 'Seconds, at most 604800; 0: a day.'}
      responses:
        '201': {description: The link is shown only now., content: {application/json: {schema: {$ref: '#/components/schemas/Enrolment'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/enrolments/{id}:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    get:
      tags: [officers]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Enrolment'}}}}
  /api/v1/enrolments/{id}/withdraw:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    post:
      tags: [officers]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Enrolment'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/auth:
    get:
      tags: [machines]
      description: A program logs in with POST /v1/auth/PATH/login, as at Vault. The short token that it gets is a bearer token here too.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [logins, mounts]
                properties:
                  logins: {type: array, items: {type: object, additionalProperties: false, required: [name, path, method, issuer, roles, built_in], properties: {name: {type: string}, path: {type: string}, method: {type: string}, issuer: {type: string}, roles: {type: array, items: {type: string}}, built_in: {type: boolean}}}}
                  mounts: {type: array, items: {type: object, additionalProperties: false, required: [name, path, type, issuer, roles, intermediate, built_in], properties: {name: {type: string}, path: {type: string}, type: {type: string}, issuer: {type: string}, roles: {type: array, items: {type: string}}, intermediate: {type: boolean}, built_in: {type: boolean}}}}
  /api/v1/auth/refusals:
    get:
      tags: [machines]
      responses:
        '200':
          description: Done. At most 500, newest first.
          content: {application/json: {schema: {$ref: '#/components/schemas/RefusalList'}}}
  /api/v1/enrol/refusals:
    get:
      tags: [machines]
      responses:
        '200':
          description: Done. At most 500, newest first.
          content: {application/json: {schema: {$ref: '#/components/schemas/RefusalList'}}}
  /api/v1/auth/revoke:
    post:
      tags: [machines]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [scope, reason], properties: {scope: {type: string, description: 'login:LOGIN, login:LOGIN/ROLE, machine:NAME, a whole requester name, or *.'}, reason: {type: string}}}}}
      responses:
        '200':
          description: Done.
          content: {application/json: {schema: {type: object, additionalProperties: false}}}
  /api/v1/enrol:
    get:
      tags: [devices]
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [provisioners]
                properties:
                  provisioners: {type: array, items: {$ref: '#/components/schemas/DeviceProvisioner'}}
  /api/v1/enrol/invitations:
    get:
      tags: [devices]
      parameters:
        - {name: before, in: query, description: The value of the field next., schema: {type: integer, minimum: 0}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 500}}
      responses:
        '200':
          description: Done. Those that the caller's roles do not cover are left out, so a page can be short.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [invitations]
                properties:
                  invitations: {type: array, items: {$ref: '#/components/schemas/DeviceInvitation'}}
                  next: {type: string, description: URL of the next page.}
        '400': {$ref: '#/components/responses/Problem'}
    post:
      tags: [devices]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [names]
              properties:
                names: {type: array, minItems: 1, maxItems: 100, items: {type: string}, description: 'Hosts, addresses, mailboxes, URIs, upn:USER@DOMAIN, sid:SID, or subject:CN=Jane Doe.'}
                provisioner: {type: string, description: 'If omitted: the one named default, or the only one.'}
                lifetime: {type: integer, minimum: 0, maximum: 7776000, description: 'Seconds. If omitted: a day.'}
      responses:
        '201':
          description: Created. Only this response has the password and the URLs.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeviceInvitation'}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/enrol/invitations/{id}/revoke:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    post:
      tags: [devices]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false}}}
      responses:
        '200':
          description: Done.
          content: {application/json: {schema: {type: object, additionalProperties: false}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ssh/certificates:
    get:
      tags: [ssh]
      operationId: listSSHCertificates
      parameters:
        - {name: q, in: query, description: 'A serial, the fingerprint of a key, or part of a principal, key ID or requester.', schema: {type: string}}
        - {name: type, in: query, schema: {type: string, enum: [user, host]}}
        - {name: expired, in: query, description: List expired ones too., schema: {type: boolean}}
        - {name: ends_within, in: query, description: Seconds. Hosts that have a newer certificate are left out., schema: {type: integer, minimum: 0}}
        - {name: before, in: query, description: The value of the field next., schema: {type: integer, minimum: 0}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 500}}
      responses:
        '200':
          description: Those that the caller's roles cover.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHCertificateList'}}}
        '400': {$ref: '#/components/responses/Problem'}
    post:
      tags: [ssh]
      operationId: signSSHKey
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [public_key]
              properties:
                public_key: {type: string, description: 'As in a file KEY.pub; or RFC 4716, or PEM.'}
                type: {type: string, enum: [user, host], description: 'If omitted: user.'}
                principals: {type: array, maxItems: 32, items: {type: string}, description: 'If omitted: those that the role gives a user by name.'}
                default_principal: {type: string, description: For a user to whom the role gives none by name.}
                lifetime: {type: integer, minimum: 0, description: "Seconds. If omitted: the role's ttl."}
                extensions: {type: array, items: {type: string}, description: "Names of the role's extensions. If omitted: all of them."}
                ca: {type: string, description: 'If omitted: the one named default, or the only one.'}
                role: {type: string, description: 'If omitted: the one named default, or the only one that fits.'}
      responses:
        '201':
          description: Created.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHCertificate'}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ssh/invitations:
    post:
      tags: [ssh]
      operationId: inviteSSHHost
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [names]
              properties:
                names: {type: array, minItems: 1, maxItems: 32, items: {type: string}}
                lifetime: {type: integer, minimum: 0, maximum: 7776000, description: 'Seconds. If omitted: a day.'}
                ca: {type: string, description: 'If omitted: the one named default, or the only one.'}
                role: {type: string, description: 'If omitted: the one named default, or the only one that fits.'}
      responses:
        '201':
          description: Created. Only this response has the password. /api/v1/enrol/invitations lists and revokes it.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeviceInvitation'}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ssh/enrol:
    post:
      tags: [ssh]
      operationId: enrolSSHHost
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [password, public_key]
              properties:
                password: {type: string}
                public_key: {type: string, description: 'As in a file KEY.pub; or RFC 4716, or PEM.'}
      responses:
        '201':
          description: Created.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHCertificate'}}}
        '403': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/ssh/renew:
    post:
      tags: [ssh]
      operationId: renewSSHHost
      description: |
        The host's key signs "chancery/ssh-renewal/v1", a line feed, the time in 8 bytes, big-endian, and the old certificate in its
        wire format.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [certificate, time, signature]
              properties:
                certificate: {type: string, description: As in a file KEY-cert.pub.}
                time: {type: integer, description: "Seconds since 1970, within 5 minutes of the server's."}
                signature: {type: string, format: byte, description: In the format of RFC 4253 §6.6.}
                if_due: {type: boolean, description: "Only once half of its time has passed, or another version of the CA's key signs."}
      responses:
        '200':
          description: With if_due, the certificate is in order and stays.
          content: {application/json: {schema: {type: object, additionalProperties: false, required: [due], properties: {due: {type: string, format: date-time}}}}}
        '201':
          description: Created.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHCertificate'}}}
        '403': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '429': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/ssh/revoke:
    post:
      tags: [ssh]
      operationId: revokeSSH
      description: |
        Give one of serial, certificate and key. The certificate of an invited host takes all its renewals with it. A key, or a
        certificate that the list does not have, needs a role without limits.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                serial: {type: string, description: Decimal.}
                certificate: {type: string}
                key: {type: string, description: 'Its fingerprint, SHA256:….'}
                reason: {type: string}
      responses:
        '200':
          description: It is revoked, now or since earlier.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHRevocation'}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ssh/import-krl:
    post:
      tags: [ssh]
      operationId: importSSHRevocations
      description: It needs a role without limits. Send a long list in parts.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [krl]
              properties:
                krl: {type: string, format: byte, description: The list in OpenSSH's format.}
                reason: {type: string}
      responses:
        '200':
          description: The revocations that were not recorded before.
          content:
            application/json:
              schema:
                type: object
                required: [revocations]
                properties:
                  revocations: {type: array, items: {$ref: '#/components/schemas/SSHRevocation'}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ssh/roles:
    get:
      tags: [ssh]
      operationId: listSSHRoles
      responses:
        '200':
          description: Done.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHRoleList'}}}
  /api/v1/ssh/trust:
    get:
      tags: [ssh]
      operationId: sshTrust
      parameters:
        - {name: ca, in: query, description: 'If omitted: the one named default, or the only one.', schema: {type: string}}
      responses:
        '200':
          description: Done.
          content: {application/json: {schema: {$ref: '#/components/schemas/SSHTrust'}}}
        '400': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /ssh/revoked.krl:
    get:
      tags: [ssh]
      operationId: sshRevocations
      parameters:
        - {name: expired, in: query, schema: {type: boolean}, description: Add those of certificates that expired more than 400 days ago.}
      responses:
        '200': {description: A KRL., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '304': {description: Unchanged.}
        '503': {$ref: '#/components/responses/Later'}
  /ssh/{name}/user_ca.pub:
    parameters: [{name: name, in: path, required: true, schema: {type: string}}]
    get:
      tags: [ssh]
      operationId: sshUserKeys
      responses:
        '200': {description: One key a line., content: {text/plain: {schema: {type: string}}}}
        '304': {description: Unchanged.}
        '409': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /ssh/{name}/known_hosts:
    parameters: [{name: name, in: path, required: true, schema: {type: string}}]
    get:
      tags: [ssh]
      operationId: sshKnownHosts
      responses:
        '200': {description: One key a line., content: {text/plain: {schema: {type: string}}}}
        '304': {description: Unchanged.}
        '409': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /.well-known/est/{path}:
    parameters:
      - {name: path, in: path, required: true, schema: {type: string}}
    get:
      tags: [devices]
      operationId: estGet
      summary: EST, for cacerts and csrattrs
      responses:
        default: {description: As RFC 7030 defines it.}
    post:
      tags: [devices]
      operationId: estPost
      summary: EST, for simpleenroll and simplereenroll
      responses:
        default: {description: As RFC 7030 defines it.}
  /scep/{path}:
    parameters:
      - {name: path, in: path, required: true, schema: {type: string}}
    get:
      tags: [devices]
      operationId: scepGet
      summary: SCEP, also over plain HTTP
      responses:
        default: {description: As RFC 8894 defines it.}
    post:
      tags: [devices]
      operationId: scepPost
      summary: SCEP's PKIOperation, and the webhook of Jamf
      responses:
        default: {description: As RFC 8894 defines it.}
  /api/v1/logins:
    post:
      tags: [machines]
      description: |
        Generate a token: `chl_` and 64 random hex digits. Send its SHA-256, and show the URL and the code. Once the person has
        confirmed the code in the console, the token is a bearer token with their roles, for 8 hours. It cannot vote.
      security: []
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [token_sha256], properties: {token_sha256: {type: string, description: Hex.}, device: {type: string, description: A name by which the person recognises the terminal.}}}}}
      responses:
        '201':
          description: It waits for a confirmation.
          content: {application/json: {schema: {type: object, additionalProperties: false, required: [url, code, expires_in], properties: {url: {type: string}, code: {type: string}, expires_in: {type: integer, description: Seconds.}}}}}
        '409': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
    get:
      tags: [machines]
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [logins]
                properties:
                  logins:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [id, requester, device, address, created, expires, current]
                      properties:
                        id: {type: string}
                        requester: {type: string}
                        device: {type: string, description: As the terminal gave it.}
                        address: {type: string}
                        created: {type: string, format: date-time}
                        expires: {type: string, format: date-time}
                        current: {type: boolean, description: The caller uses it.}
  /api/v1/logins/poll:
    post:
      tags: [machines]
      security: []
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [token], properties: {token: {type: string}}}}}
      responses:
        '200':
          description: Done. A login that is unknown, denied, revoked or expired has ended.
          content: {application/json: {schema: {type: object, additionalProperties: false, required: [state], properties: {state: {type: string, enum: [waiting, confirmed, ended]}}}}}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/logins/{id}/revoke:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    post:
      tags: [machines]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object}}}}
  /api/v1/whoami:
    get:
      tags: [machines]
      operationId: whoami
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [kind, name, requester, roles, permissions]
                properties:
                  kind: {type: string, enum: [admin-token, officer, machine, oidc, workload]}
                  name: {type: string}
                  requester: {type: string, description: As the audit log names it.}
                  roles: {type: array, items: {type: string}}
                  permissions: {type: array, items: {type: string}, description: On at least one resource.}
                  expires: {type: string, format: date-time, description: "When the credential expires, if it does."}
                  login: {type: string, description: The ID of a person's login at the command line.}
  /api/v1/issuers:
    get:
      tags: [certificates]
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema: {type: object, additionalProperties: false, required: [issuers], properties: {issuers: {type: array, items: {$ref: '#/components/schemas/Issuer'}}}}
  /api/v1/issuers/{name}/replacement:
    parameters: [{name: name, in: path, required: true, description: Name of an issuer., schema: {type: string, maxLength: 64}}]
    get:
      tags: [certificates]
      description: It is derived from the current state; before the first step it says what the steps would be.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [issuer, successor, left, replaced, steps, reports]
                properties:
                  issuer: {type: string}
                  successor: {type: string, description: Set even before it exists.}
                  left: {type: integer, description: Certificates in use that the issuer has signed.}
                  replaced: {type: integer, description: Certificates in use that the successor has signed.}
                  window:
                    type: object
                    additionalProperties: false
                    description: 'The window in which clients are told to renew (POST /api/v1/renewals); absent: they are not.'
                    required: [start, end, waves]
                    properties: {start: {type: string, format: date-time}, end: {type: string, format: date-time}, waves: {type: integer}, explanation: {type: string, format: uri}}
                  steps: {type: array, items: {$ref: '#/components/schemas/DrillStep'}}
                  reports: {type: array, description: 'Audit log entries of the newest reports, newest first.', items: {type: integer}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/issuers/{name}/reports:
    parameters: [{name: name, in: path, required: true, description: Name of an issuer., schema: {type: string, maxLength: 64}}]
    post:
      tags: [certificates]
      operationId: drill
      description: |
        Prepares the successor of each certificate that the issuer has signed and someone uses, for the same names and key,
        with all checks, and signs none. The hash of the report is recorded in the audit log. It may take minutes for many
        certificates.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, properties: {reason: {type: string, maxLength: 200, description: The reason; recorded in the report and in the audit log.}}}}}
      responses:
        '201':
          description: The report is kept.
          headers: {Location: {description: The report., schema: {type: string, format: uri}}}
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [entry, sha256, report, proof]
                properties:
                  entry: {type: integer, description: Audit log entry index.}
                  sha256: {type: string, pattern: '^[0-9a-f]{64}$'}
                  report: {type: string, format: uri}
                  proof: {type: string, format: uri, description: 'For chancery-verify --ledger ID PROOF.json REPORT.json, as soon as a checkpoint covers the entry.'}
  /api/v1/reports/{entry}:
    parameters: [{name: entry, in: path, required: true, description: Audit log entry of the report., schema: {type: integer, minimum: 0}, example: 7}]
    get:
      tags: [certificates]
      responses:
        '200': {description: Done., content: {application/json: {schema: {oneOf: [{$ref: '#/components/schemas/DrillReport'}, {$ref: '#/components/schemas/ChosenList'}]}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/issuers/{name}/crl:
    parameters: [{name: name, in: path, required: true, description: Name of an issuer., schema: {type: string, maxLength: 64}}]
    post:
      tags: [certificates]
      description: |
        What the CRL lists and is not revoked here is revoked, with its dates and reasons, even if the database does not have
        the certificate. The issuer's next CRLs have higher numbers. The CRL must be signed by the issuer. It is safe to
        repeat.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [crl]
              properties:
                crl: {type: string, format: byte, description: 'The complete CRL, DER.'}
                dry_run: {type: boolean, description: Only check and count.}
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [number, entries, revoked, already]
                properties:
                  number: {type: integer, description: The CRL number.}
                  entries: {type: integer}
                  revoked: {type: integer, description: 'Newly revoked; in a dry run: missing here.'}
                  already: {type: integer, description: Already revoked.}
  /api/v1/issuers/{name}/foreign-certificates:
    parameters: [{name: name, in: path, required: true, description: 'Name of an issuer, or of the key of one that is to be adopted.', schema: {type: string, maxLength: 64}}]
    post:
      tags: [certificates]
      operationId: bringForeignCertificates
      description: |
        Each revocation gets an entry in the audit log and appears on the issuer's next CRL. Invalid items are refused by index
        and the rest imported. It is safe to repeat; existing data is unchanged.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [certificates, source_sha256]
              properties:
                source_sha256: {type: string, pattern: '^[0-9a-f]{64}$', description: 'SHA-256 of the file that lists them; it is recorded in the audit log with each revocation.'}
                dry_run: {type: boolean, description: Only check.}
                certificates:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items:
                    type: object
                    additionalProperties: false
                    properties:
                      certificate: {type: string, format: byte, description: 'DER; without it serial and not_after are needed.'}
                      serial: {type: string, description: Hex.}
                      not_after: {type: string, format: date-time}
                      revoked_at: {type: string, format: date-time, description: 'If omitted: it is not revoked.'}
                      reason: {type: integer, description: CRLReason (RFC 5280 §5.3.1).}
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [kept, revoked, already, refused]
                properties:
                  kept: {type: integer}
                  revoked: {type: integer, description: Newly revoked.}
                  already: {type: integer, description: Already revoked.}
                  refused:
                    type: array
                    items: {type: object, additionalProperties: false, required: [place, detail], properties: {place: {type: integer, description: 'Index in the request, from 0.'}, detail: {type: string}}}
  /api/v1/policies:
    get:
      tags: [policies]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/PolicyList'}}}}
  /api/v1/policies/{kind}/{name}:
    parameters:
      - {name: kind, in: path, required: true, schema: {type: string, enum: [profile, issuer, server, provisioner, signing, sealing, xks, login, mount, enrolment]}}
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [policies]
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/PolicyList'}}}}
        '400': {$ref: '#/components/responses/Problem'}
    post:
      tags: [policies]
      description: |
        It is checked and gets a version, and is not in force: that is the officers' decision, by the action `change-policy` of
        `/api/v1/approvals`, whose parameters hold the document itself.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [document], properties: {document: {type: object, description: 'docs/certificates/profiles.md.'}}}}}
      responses:
        '201': {description: Saved; if it equals the newest version then that version is returned., content: {application/json: {schema: {$ref: '#/components/schemas/Policy'}}}}
  /api/v1/profiles/{name}/preview:
    parameters: [{name: name, in: path, required: true, schema: {type: string}}]
    post:
      tags: [policies]
      description: The certificate has a placeholder signature and is unusable. Nothing is stored.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [csr]
              properties:
                csr: {type: string, description: PEM.}
                issuer: {type: string, description: 'The issuer; if omitted: the profile''s first, or the default.'}
                document: {type: object, description: 'A profile that is not in force; if omitted: the one that is.'}
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [certificate, issuer, notices]
                properties:
                  certificate: {type: string, description: PEM.}
                  issuer: {type: string}
                  notices: {type: array, items: {type: string}, description: Lints that are only notices.}
                  left_out: {type: array, items: {type: string}, description: 'What the request asks for and the certificate lacks, as O=Corp. Only in the answer to that request.'}
  /api/v1/policies/plan:
    post:
      tags: [policies]
      description: Nothing is stored. Warnings about a key need `keys.read` on it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [changes]
              properties:
                changes:
                  type: array
                  minItems: 1
                  maxItems: 50
                  items: {type: object, additionalProperties: false, required: [kind, name], properties: {kind: {type: string}, name: {type: string}, document: {type: object, description: 'If omitted, the policy is retired.'}}}
      responses:
        '200': {description: A request for them would be accepted., content: {application/json: {schema: {type: object, additionalProperties: false, required: [warnings], properties: {warnings: {type: array, items: {type: string}}}}}}}
  /api/v1/profiles/{name}/shadow:
    parameters: [{name: name, in: path, required: true, schema: {type: string}}]
    post:
      tags: [policies]
      description: For the key, subject and names of each certificate. Nothing is signed or stored. A `document` needs `policies.write`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [certificates]
              properties:
                certificates: {type: array, minItems: 1, maxItems: 50, items: {type: string, format: byte}, description: DER.}
                issuer: {type: string, description: 'The issuer; if omitted: the profile''s first, or the default.'}
                document: {type: object, description: 'A profile that is not in force; if omitted: the one that is.'}
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [results]
                properties:
                  results:
                    type: array
                    description: In the order of the request.
                    items:
                      type: object
                      additionalProperties: false
                      required: [differs]
                      properties:
                        refused: {type: string, description: The rule that refuses it.}
                        differs:
                          type: array
                          items: {type: object, additionalProperties: false, required: [member, was, would], properties: {member: {type: string}, was: {type: string}, would: {type: string}}}
  /api/v1/connections/plan:
    post:
      tags: [machines]
      description: |
        Stores nothing. Send the response as the parameters of the action `connect-program` to `POST /api/v1/approvals`.
        The caller makes the program's API token and sends only its digest; see the manual's page on connecting a program.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name]
              properties:
                name: {type: string, description: Of the service account or provisioner.}
                use: {type: string, enum: [encryption, encrypt-only, decrypt-only, signing, github, gitlab, acme, kubernetes, devices, ssh]}
                days: {type: integer, minimum: 1, maximum: 366}
                key: {type: string, description: 'Default: name. It is generated if there is none.'}
                purpose: {type: string, enum: [sealing, code, document, digest, openpgp, envelope, secret], description: 'For devices: envelope, or secret for a SCEP key in software.'}
                algorithm: {type: string}
                token_digest: {type: string, pattern: '^[0-9a-f]{16}-[0-9a-f]{64}$'}
                aws: {type: boolean}
                vendor_backup: {type: boolean}
                approval: {type: boolean, description: 'For signing, github and gitlab: the policy of the key gets approval and checked.'}
                approvers: {type: array, items: {type: string}, description: 'One of these people approves each release, in place of the officers. It implies approval.'}
                many: {type: boolean, description: 'For acme: the external account key registers any number of clients.'}
                exclusive: {type: boolean, description: 'For acme: provisioners that need no external account key refuse the domains.', default: true}
                namespace: {type: string, description: 'For kubernetes. name is then that of the cluster, and of its login and mount.'}
                cluster: {type: string, description: 'For kubernetes: the JSON of its OpenID configuration, followed by that of its JWK set. A cluster that is known needs none.'}
                users: {type: array, items: {type: string}, description: 'For ssh without a provisioner: the requesters who log in under their own names. domains are then those of hosts.'}
                repository: {type: string, description: 'For github and gitlab: its name or URL. name is then that of a login.'}
                issuer: {type: string, description: 'Of the ID tokens; default: that of the host of the repository.'}
                tags: {type: array, items: {type: string}, description: 'Each may end in *. Default, without branches: all.'}
                branches: {type: array, items: {type: string}}
                no_timestamps: {type: boolean, description: No key for timestamps is generated.}
                domains: {type: array, items: {type: string}}
                profile: {type: string}
                provisioner: {type: object, description: 'For devices: a policy of the kind enrolment. It replaces one of that name, and its scep.key is generated if there is none. For ssh: one of the kind ssh, likewise.'}
      responses:
        '200': {description: 'The wish with its defaults, and owner, generate and policy; names and added if the CA must allow further domains; for devices and ssh also replaces and unchanged.', content: {application/json: {schema: {type: object}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/connections/{id}:
    get:
      tags: [machines]
      description: For ACME they contain the external account key, from the end of the request until that key is used or expires.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: token_file, in: query, schema: {type: string}, description: 'Where the lines read the API token; default NAME.token.'}
        - {name: first_request, in: query, schema: {type: boolean}, description: Also say whether a first request has arrived.}
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [recipes]
                properties:
                  first_request:
                    type: object
                    description: From the end of the request, until two weeks after it was made.
                    additionalProperties: false
                    required: [progress]
                    properties:
                      progress: {type: string, enum: [waiting, refused, arrived]}
                      at: {type: string, format: date-time}
                      requester: {type: string}
                      names: {type: array, items: {type: string}, description: Of a certificate or an order.}
                      serial: {type: string, description: Of an X.509 certificate.}
                      request: {type: string, description: The ID of a signature that waits for approval.}
                      reason: {type: string, description: Of the newest refusal.}
                      cure: {type: string}
                  recipes:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [client, title, lines]
                      properties: {client: {type: string}, title: {type: string}, lines: {type: string}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/machines:
    get:
      tags: [machines]
      operationId: listMachines
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object, additionalProperties: false, required: [machines], properties: {machines: {type: array, items: {$ref: '#/components/schemas/Machine'}}}}}}}
    post:
      tags: [machines]
      operationId: makeMachine
      description: |
        A service account can never do more than its creator may grant. Its creator cannot approve its requests. Service
        accounts cannot create service accounts.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name, roles, lifetime]
              properties:
                name: {type: string, pattern: '^[a-z0-9][a-z0-9._-]{0,62}$'}
                roles: {type: array, minItems: 1, items: {type: string}, description: 'Each with its limits, as signer,key=release.'}
                lifetime: {type: integer, minimum: 60, maximum: 31622400, description: Seconds.}
                certificate: {type: string, description: 'PEM, or DER in base64: a client certificate of this CA; if omitted: a token is made.'}
                token_lifetime: {type: integer, minimum: 60, maximum: 31622400, description: 'Seconds. If given, each token lasts this long, and the account renews its own until its lifetime is over.'}
      responses:
        '201': {description: The token is shown only now., content: {application/json: {schema: {$ref: '#/components/schemas/Machine'}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/token/renew:
    post:
      tags: [machines]
      description: |
        For service accounts with a `token_lifetime`. No token outlasts `account_ends`. If the response is lost, repeat the request:
        the old token can do so until the new one is used.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, properties: {overlap: {type: integer, minimum: 0, maximum: 2592000, default: 86400, description: Seconds for which the old credential keeps working.}}}}}
      responses:
        '201': {description: The new credential. A token is shown only now., content: {application/json: {schema: {$ref: '#/components/schemas/Machine'}}}}
        '403': {$ref: '#/components/responses/Problem'}
        '404': {$ref: '#/components/responses/Problem'}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/machines/{id}/rotate:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    post:
      tags: [machines]
      operationId: rotateMachine
      description: For an account of the organisation, make a request with the action `rotate-machine`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                overlap: {type: integer, minimum: 0, maximum: 2592000, default: 86400, description: Seconds for which the old credential keeps working.}
                token_lifetime: {type: integer, minimum: 60, maximum: 31622400, description: 'As when the account is created; if omitted: as before.'}
                certificate: {type: string, description: As when the account is created.}
      responses:
        '201': {description: The new credential. A token is shown only now., content: {application/json: {schema: {$ref: '#/components/schemas/Machine'}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/machines/{id}/revoke:
    parameters: [{$ref: '#/components/parameters/Approval'}]
    post:
      tags: [machines]
      operationId: revokeMachine
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [reason], properties: {reason: {type: string, minLength: 1, maxLength: 256, description: Recorded in the audit log.}, replaced: {type: boolean, description: Only the credential that was replaced.}}}}}
      responses:
        '200': {description: Done., content: {application/json: {schema: {type: object}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ledger/entries:
    get:
      tags: [ledger]
      description: |
        The audit log has no index but its order. A response has what was found in a short time; `next` continues from there,
        even after a page without entries.
      parameters:
        - {name: op, in: query, description: 'An operation, e.g. certificate, member-state, revoke.', schema: {type: string}}
        - {name: outcome, in: query, description: Only uses of a key with this outcome., schema: {type: string, enum: [done, failed, orphan]}}
        - {name: key, in: query, description: 'SHA-256 of the SPKI of a key of the cluster, hex.', schema: {type: string}}
        - {name: member, in: query, description: Name of an HSM., schema: {type: string}}
        - {name: serial, in: query, description: 'Serial of a certificate, hex.', schema: {type: string}}
        - {name: requester, in: query, description: A substring of the requester., schema: {type: string}}
        - {name: since, in: query, schema: {type: string, format: date-time}}
        - {name: until, in: query, schema: {type: string, format: date-time}}
        - {$ref: '#/components/parameters/Before'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200': {description: Done., content: {application/json: {schema: {$ref: '#/components/schemas/Entries'}}}}
        '400': {$ref: '#/components/responses/Problem'}
  /api/v1/ledger/tasks:
    post:
      tags: [ledger]
      operationId: startLedgerTask
      description: |
        Each of these reads the whole log, so it runs in the background. Ask for the task until its state is final, then fetch its
        file. Only the node that was asked has the task, and only for its requester: behind a load balancer, keep the connection.
        A node runs one task at a time, keeps three for each requester, and drops each an hour after its end.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/AuditOrder'}}}
      responses:
        '202': {description: Queued., content: {application/json: {schema: {$ref: '#/components/schemas/AuditTask'}}}}
  /api/v1/ledger/tasks/{id}:
    get:
      tags: [ledger]
      operationId: showLedgerTask
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses:
        '200': {description: The task., content: {application/json: {schema: {$ref: '#/components/schemas/AuditTask'}}}}
  /api/v1/ledger/tasks/{id}/file:
    get:
      tags: [ledger]
      operationId: downloadLedgerTask
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses:
        '200': {description: 'A zip file, or lines.', content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '206': {description: The range that was asked for., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '409': {$ref: '#/components/responses/Problem'}
  /api/v1/ledger/tasks/{id}/discard:
    post:
      tags: [ledger]
      operationId: discardLedgerTask
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false}}}
      responses:
        '200': {description: Discarded., content: {application/json: {schema: {type: object}}}}
  /api/v1/ledger/events:
    post:
      tags: [ledger]
      description: |
        Changes nothing. A search has one event for each operation, newest first; while `more` is true, repeat it with the answer's
        `before`, even after a page without events. With `follow`, the page has every entry from `cursor` on, oldest first; repeat it
        with the answer's `cursor`. If the log does not continue that cursor, as after a recovery, `diverged` says so, and `cursor`
        follows the entries that are known to be unchanged. docs/security/verifying.md explains the members of an event.
  /api/v1/ledger/why:
    post:
      tags: [ledger]
      description: |
        Changes nothing. The answer has the entries as they are hashed, so that the client can check them, as `chancery audit why`
        does. It has the personal values of the use, unless they were erased. What no table lists is searched for in the whole log,
        which can take minutes. The status is 200 whatever is found; see `verdict`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              description: Exactly one field; at most 2 MiB.
              properties:
                certificate: {type: string, format: byte, description: An X.509 certificate in DER.}
                ssh_certificate: {type: string, format: byte, description: An SSH certificate in its wire format.}
                serial: {type: string, description: 'The serial of an X.509 or SSH certificate, or the ID of a ciphertext.'}
                ciphertext:
                  type: object
                  additionalProperties: false
                  required: [id]
                  properties:
                    id: {type: string, description: '32 hex digits, or 64 for RSA.'}
                    key_id: {type: string, description: The UUID of the key in its header.}
                signature:
                  type: object
                  additionalProperties: false
                  properties:
                    value: {type: string, format: byte, description: As the signing service returned it; at most 1 MiB.}
                    key: {type: string, description: 'The key with which the client has verified it. The server takes that as given: without an entry, the verdict is `unrecorded`.'}
                    hashes: {type: array, maxItems: 2, items: {type: string, format: byte}, description: 'With key: the SHA-256 of the plain signature, in each of its forms. The log is searched for these if value is not known.'}
      responses:
        '200': {description: What was found., content: {application/json: {schema: {$ref: '#/components/schemas/WhyAnswer'}}}}
  /api/v1/ledger/why/keys:
    get:
      tags: [ledger]
      operationId: listSignerKeys
      description: Every version in every state, so that a client can find out whether this CA signed a file without sending it.
      responses:
        '200':
          description: The keys.
          content:
            application/json:
              schema:
                type: object
                required: [keys]
                properties:
                  keys: {type: array, items: {type: object, required: [name, spki], properties: {name: {type: string}, spki: {type: string, format: byte}}}}
  /api/v1/ledger/erase:
    post:
      tags: [ledger]
      operationId: erasePersonal
      description: |
        Erases the personal values behind the commitments of an entry, or of every entry that holds a value: addresses of
        clients, and what certificates were asked for. Entries, proofs and certificates are unchanged. The erasure is an
        entry itself.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [reason]
              properties:
                entry: {type: integer, minimum: 0, description: Index of an entry; instead of value.}
                value: {type: string, maxLength: 1024, description: 'An address, a name, or an attribute of a subject, matched in full, ignoring case; instead of entry.'}
                reason: {type: string, minLength: 1, maxLength: 1024, description: Recorded in the audit log forever; must not repeat the value.}
      responses:
        '200':
          description: Erased.
          content: {application/json: {schema: {type: object, required: [erased], properties: {erased: {type: integer, minimum: 1, description: How many values.}}}}}
        '404': {$ref: '#/components/responses/Problem'}
  /api/v1/status:
    get:
      tags: [health]
      operationId: status
      description: Nothing is signed. The status is 200 whatever is broken; see `state`.
      responses:
        '200': {description: The health of this node., content: {application/json: {schema: {$ref: '#/components/schemas/Status'}}}}
  /api/v1/settings:
    get:
      tags: [pages]
      operationId: settings
      responses:
        '200':
          description: Secrets are named, never shown.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [version, node, started, settings, notices]
                properties:
                  version: {type: string}
                  node: {type: string}
                  started: {type: string, format: date-time}
                  notices: {type: array, items: {type: string}, description: Names of the notification targets.}
                  settings:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [key, value, source]
                      properties:
                        key: {type: string, description: 'As in the file, e.g. hsm.members[0].name.'}
                        value: {type: string}
                        source: {type: string, description: 'File and line, or default.'}
  /api/v1/notices/{target}/test:
    post:
      tags: [pages]
      operationId: testNotice
      description: Sends one to a target of the configuration (notices.targets), with the server's own settings and secrets, and reports the outcome.
      parameters:
        - {name: target, in: path, required: true, schema: {type: string, maxLength: 64}}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Nothing'}}}
      responses:
        '200':
          description: It was tried.
          content:
            application/json:
              schema:
                type: object
                required: [delivered]
                properties:
                  delivered: {type: boolean}
                  problem: {type: string, description: Why it was not accepted.}
  /api/v1/openapi.yaml:
    get:
      tags: [pages]
      responses:
        '200': {description: OpenAPI 3.1., content: {application/yaml: {schema: {type: object}}}}
  /ledger/checkpoint:
    get:
      tags: [ledger]
      responses:
        '200': {description: A signed note., content: {text/plain: {schema: {type: string}}}}
        '404': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
  /ledger/tile/{path}:
    parameters:
      - {name: path, in: path, required: true, description: 'LEVEL/N for 256 hashes of the tree, entries/N for 256 entries, N in groups of three digits as in C2SP tlog-tiles (x001/234); .p/W after it for the first W of them.', schema: {type: string, pattern: '^([0-7]|entries)/(x[0-9]{3}/)*[0-9]{3}(\.p/[0-9]{1,3})?$'}}
    get:
      tags: [ledger]
      description: The path holds slashes, which are not escaped. What is served never changes.
      responses:
        '200': {description: 'Hashes of 32 bytes; or entries, each preceded by its two-byte length.', content: {application/octet-stream: {schema: {type: string, format: binary}}}}
  /ledger/records:
    get:
      tags: [ledger]
      description: Archived entries are included. An empty list is left out.
      parameters:
        - {name: from, in: query, required: true, description: Index of the first entry., schema: {type: integer, minimum: 0}}
        - {name: to, in: query, required: true, description: Index of the first entry after them., schema: {type: integer, minimum: 1}}
      responses:
        '200':
          description: Each list is in the order of the entries.
          content:
            application/json:
              schema:
                type: object
                properties:
                  certificates: {type: array, description: 'The DER of each certificate, by its done entry.', items: {type: object, required: [entry, value], properties: {entry: {type: integer}, value: {type: string, format: byte}}}}
                  evidence: {type: array, description: 'What each issuance was based on, by its intent.', items: {type: object, required: [entry, value], properties: {entry: {type: integer}, value: {type: string, format: byte}}}}
                  checkpoints: {type: array, description: The signed checkpoints whose last entry is one of these., items: {type: string}}
        '400': {$ref: '#/components/responses/Problem'}
  /ledger/authorities:
    get:
      tags: [ledger]
      responses:
        '200':
          description: What a verifier needs to check certificates and votes.
          content:
            application/json:
              schema:
                type: object
                required: [rosters]
                properties:
                  issuers: {type: array, description: The DER of each CA certificate., items: {type: string, format: byte}}
                  rosters: {type: object, description: 'The first list of people as `base`, and each later one with its approvals in `changes`.'}
  /ledger/bundle/{index}:
    parameters:
      - {name: index, in: path, required: true, description: Index of an entry., schema: {type: string, pattern: '^[0-9]+$'}}
    get:
      tags: [ledger]
      responses:
        '200': {description: Entry 0 and the proof., content: {application/json: {schema: {type: object, required: [version, genesis, proof], properties: {version: {type: integer}, genesis: {type: string, format: byte}, proof: {type: string, description: C2SP tlog-proof}, replacement: {type: object}}}}}}
  /ledger/bundle/{index}/{use}:
    parameters:
      - {name: index, in: path, required: true, description: Index of the done entry of a batch., schema: {type: string, pattern: '^[0-9]+$'}}
      - {name: use, in: path, required: true, description: Position of a use in the batch., schema: {type: string, pattern: '^[0-9]+$'}}
    get:
      tags: [ledger]
      responses:
        '200': {description: Entry 0 and the proof., content: {application/json: {schema: {type: object, required: [version, genesis, proof], properties: {use: {type: object}, version: {type: integer}, genesis: {type: string, format: byte}, proof: {type: string, description: C2SP tlog-proof}, replacement: {type: object}}}}}}
  /ledger/proof/{index}:
    parameters:
      - {name: index, in: path, required: true, description: Index of an entry., schema: {type: string, pattern: '^[0-9]+$'}}
    get:
      tags: [ledger]
      responses:
        '200': {description: 'Index, hashes and checkpoint.', content: {text/plain: {schema: {type: string}}}}
  /healthz:
    get:
      tags: [health]
      operationId: healthz
      summary: The process is alive (both listeners)
      responses:
        '200': {description: It does., content: {text/plain: {schema: {type: string, const: "ok\n"}}}}
        default: {$ref: '#/components/responses/Problem'}
  /readyz:
    get:
      tags: [health]
      operationId: readyz
      summary: The server can sign and commit
      description: The response may be one second old.
      responses:
        '200': {description: "It can. What else is broken or expires soon, as far as anyone may know it, appears on a line of its own, which begins with \"alarm: \".", content: {text/plain: {schema: {type: string, pattern: '^ready\n(alarm: .*\n)*$'}}}}
        '503': {$ref: '#/components/responses/Later'}
        default: {$ref: '#/components/responses/Problem'}
  /roots.pem:
    get:
      tags: [published]
      operationId: roots
      summary: The root certificates (both listeners)
      description: Compare the fingerprint through another channel before you trust one.
      parameters:
        - $ref: '#/components/parameters/IncludeRoots'
      responses:
        '200': {description: PEM., content: {application/x-pem-file: {schema: {type: string}}}}
        '304': {description: Unchanged.}
        '404': {$ref: '#/components/responses/Problem'}
        default: {$ref: '#/components/responses/Problem'}
  /roots.p7c:
    get:
      tags: [published]
      operationId: rootsPKCS7
      summary: All root certificates for Windows and Java (both listeners)
      parameters:
        - $ref: '#/components/parameters/IncludeRoots'
      responses:
        '200': {description: PKCS#7 without signers (RFC 8551 §3.8)., content: {'application/pkcs7-mime; smime-type=certs-only': {schema: {type: string, format: binary}}}}
        '304': {description: Unchanged.}
        '404': {$ref: '#/components/responses/Problem'}
        default: {$ref: '#/components/responses/Problem'}
  /roots.mobileconfig:
    get:
      tags: [published]
      operationId: rootsProfile
      summary: All root certificates for iOS, iPadOS and macOS (both listeners)
      parameters:
        - $ref: '#/components/parameters/IncludeRoots'
      responses:
        '200': {description: A configuration profile., content: {application/x-apple-aspen-config: {schema: {type: string}}}}
        '304': {description: Unchanged.}
        '404': {$ref: '#/components/responses/Problem'}
        default: {$ref: '#/components/responses/Problem'}
  /crl/{issuer}.crl:
    servers: [{url: /, description: The plain HTTP listener.}]
    parameters: [{$ref: '#/components/parameters/Issuer'}]
    get:
      tags: [published]
      operationId: crl
      summary: The newest CRL of an issuer (RFC 5280 §5)
      responses:
        '200': {description: DER., content: {application/pkix-crl: {schema: {type: string, format: binary}}}}
        '304': {description: Unchanged.}
        '404': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
        default: {$ref: '#/components/responses/Problem'}
  /crl/{issuer}/{file}:
    servers: [{url: /, description: The plain HTTP listener.}]
    parameters:
      - {$ref: '#/components/parameters/Issuer'}
      - {name: file, in: path, required: true, description: '`N.crl`, `N-delta.crl` or `all.pem`.', schema: {type: string}}
    get:
      tags: [published]
      operationId: crlOfShard
      summary: The CRL of a shard, its delta CRL, or all CRLs
      description: |
        With `crl.shard_size`, the distribution point of a certificate names a smaller CRL; `/crl/{issuer}.crl` still covers all.
        `all.pem` holds every CRL that is needed to check certificates of the issuer, its predecessors and its successors with
        their chains, for servers that read CRLs from a file.
      responses:
        '200':
          description: DER, or PEM.
          content:
            application/pkix-crl: {schema: {type: string, format: binary}}
            application/x-pem-file: {schema: {type: string}}
        '304': {description: Unchanged.}
        '404': {$ref: '#/components/responses/Problem'}
        '503': {$ref: '#/components/responses/Later'}
        default: {$ref: '#/components/responses/Problem'}
  /ocsp:
    servers: [{url: /, description: The plain HTTP listener.}]
    post:
      tags: [published]
      operationId: ocsp
      summary: Whether certificates are revoked (RFC 6960)
      description: |
        For issuers whose settings have `ocsp.enabled`. Errors are OCSP's own, with status 200: `malformedRequest`, `tryLater`,
        and `unauthorized` for issuers that do not answer.
      requestBody: {required: true, content: {application/ocsp-request: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: An OCSPResponse., content: {application/ocsp-response: {schema: {type: string, format: binary}}}}
        default: {$ref: '#/components/responses/Problem'}
  /ocsp/{path}:
    servers: [{url: /, description: The plain HTTP listener.}]
    parameters:
      - {name: path, in: path, required: true, description: 'Base64 of the OCSPRequest, with `/`, `+` and `=` escaped.', schema: {type: string}}
    get:
      tags: [published]
      operationId: ocspCached
      summary: Whether a certificate is revoked, for caches (RFC 5019)
      responses:
        '200': {description: An OCSPResponse., content: {application/ocsp-response: {schema: {type: string, format: binary}}}}
        '304': {description: Unchanged.}
        default: {$ref: '#/components/responses/Problem'}
  /ca/{issuer}.cer:
    servers: [{url: /, description: The plain HTTP listener.}]
    parameters: [{$ref: '#/components/parameters/Issuer'}]
    get:
      tags: [published]
      operationId: issuerCertificate
      summary: The certificate of an issuer
      responses:
        '200': {description: DER., content: {application/pkix-cert: {schema: {type: string, format: binary}}}}
        '304': {description: Unchanged.}
        '404': {$ref: '#/components/responses/Problem'}
        default: {$ref: '#/components/responses/Problem'}
  /:
    post:
      tags: [sealing]
      operationId: awsKMS
      summary: AWS KMS API, with Signature Version 4
      responses:
        default: {description: As that protocol defines it; see docs/encryption/compatible-apis.md#aws-kms-api.}
    get:
      tags: [pages]
      operationId: landing
      summary: Landing page (in development on both listeners)
      responses:
        '200': {description: An HTML page., content: {text/html: {schema: {type: string}}}}
        default: {$ref: '#/components/responses/Problem'}
  /docs:
    get:
      tags: [pages]
      operationId: manual
      summary: The manual of this version
      responses:
        '302': {description: A redirect to its first page.}
        default: {$ref: '#/components/responses/Problem'}
  /docs/{path}:
    parameters: [{name: path, in: path, required: true, schema: {type: string}}]
    get:
      tags: [pages]
      operationId: manualPage
      summary: A page of the manual
      responses:
        '200': {description: 'A page, or a picture, style sheet or script of the pages.', content: {text/html: {schema: {type: string}}}}
        '302': {description: A redirect from another spelling of a page's name.}
        default: {$ref: '#/components/responses/Problem'}
  /downloads/{file}:
    parameters: [{name: file, in: path, required: true, schema: {type: string}}]
    get:
      tags: [pages]
      operationId: downloadClient
      summary: An archive of a client program, or SHA256SUMS, which lists the current archives
      description: The package chancery-clients must be installed. Archives of chancery-sign from earlier versions stay available.
      responses:
        '200':
          description: The file.
          content: {application/octet-stream: {schema: {type: string, format: binary}}, text/plain: {schema: {type: string}}}
        '206': {description: The part of the file that the Range header asks for.}
        default: {$ref: '#/components/responses/Problem'}
  /problems:
    get:
      tags: [pages]
      operationId: problems
      summary: All problem types
      responses:
        '200': {description: An HTML page., content: {text/html: {schema: {type: string}}}}
        default: {$ref: '#/components/responses/Problem'}
  /problems/{slug}:
    parameters:
      - {name: slug, in: path, required: true, schema: {type: string}}
    get:
      tags: [pages]
      operationId: problem
      summary: Help for one problem type
      responses:
        '200': {description: An HTML page., content: {text/html: {schema: {type: string}}}}
        '404': {$ref: '#/components/responses/Problem'}
        default: {$ref: '#/components/responses/Problem'}
  /static/chancery.css:
    get:
      tags: [pages]
      operationId: css
      summary: Style sheet of the pages
      responses:
        '200': {description: CSS., content: {text/css: {schema: {type: string}}}}
        '304': {description: Unchanged.}
        default: {$ref: '#/components/responses/Problem'}
components:
  securitySchemes:
    adminToken: {type: http, scheme: bearer, description: 'An API token; in dev, and in the first days of a CA without an administrator, the content of `admin.token`. On the admin listener the client certificate takes its place. Instead of Bearer an officer may sign each request with the CLI key (scheme Officer; the command line does it).'}
  parameters:
    IncludeRoots: {name: include, in: query, description: 'Also the ML-DSA roots. Without it they come only if there are no others.', schema: {type: string, enum: [post-quantum]}}
    IdempotencyKey: {name: Idempotency-Key, in: header, description: 'Chosen by the client for one request, e.g. a UUID. A repetition with the same key gets the same certificate, for a day.', schema: {type: string, minLength: 1, maxLength: 255}}
    Search:
      name: q
      in: query
      description: |
        What to find; all words must match. A word matches a substring of a name. `cn:` `san:` `serial:` `issuer:` `state:`
        `expires:` `acct:` `profile:` `key:` `owner:` search other fields, a leading minus means "not", quotes group words. States:
        good, revoked, held, expired, expiring, overdue (should have been renewed and has not), lapsed (expired without a
        successor, and not dismissed). `serial:` also takes a list of hex serials with commas. Times: `expires:<30d`,
        `expires:2027-01`, `expires:2027-01-01..2027-02-01`. A PEM certificate, request or public key finds what it belongs
        to.
      schema: {type: string, maxLength: 8192}
      example: state:overdue profile:tls-server
    Before: {name: before, in: query, description: Where the page begins; taken from `next`., schema: {type: string}}
    Limit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 500, default: 50}}
    Name: {name: name, in: path, required: true, description: Name of an HSM or key., schema: {type: string, maxLength: 63}}
    CeremonyID: {name: id, in: path, required: true, description: Id of a ceremony., schema: {type: string, maxLength: 64}}
    Serial: {name: serial, in: path, required: true, description: 'Serial number. Lower-case hex without colons is its usual form; any other notation used by openssl, browsers and spreadsheets is accepted too, and 0x says that digits are hexadecimal.', schema: {type: string}, example: 4f2a9c07d1e35b68a0c4}
    Approval: {name: id, in: path, required: true, description: Id of the proposal., schema: {type: string}, example: 4f2a9c07d1e35b68}
    Issuer: {name: issuer, in: path, required: true, description: Name of the issuer., schema: {type: string}, example: issuing}
  responses:
    Problem:
      description: A problem document (RFC 9457).
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Unauthorized:
      description: The request is not authenticated; or, on the admin listener, the certificate gives no access.
      headers:
        WWW-Authenticate: {required: true, schema: {type: string}}
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Later:
      description: Not now; repeat the request after the time in Retry-After.
      headers:
        Retry-After: {required: true, description: Seconds., schema: {type: integer, minimum: 1}}
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    ACMEProblem:
      description: A problem document with a type of RFC 8555 §6.7.
      content: {application/problem+json: {schema: {type: object}}}
  schemas:
    WhyAnswer:
      type: object
      required: [verdict]
      properties:
        verdict:
          type: string
          enum: [recorded, unknown, unrecorded, damaged]
          description: '`unknown`: no entry records it, and nothing shows that it is ours. `unrecorded`: a key of this CA made it, and no entry records that. `damaged`: the database or the archive contradicts the log.'
        detail: {type: string, description: The reason for any verdict but recorded.}
        certificate:
          type: object
          required: [der, issuer, profile]
          properties:
            der: {type: string, format: byte}
            issuer: {type: string}
            profile: {type: string}
            names: {type: array, items: {type: string}}
            revoked: {$ref: '#/components/schemas/WhyRevocation'}
            order: {type: string, description: 'The ACME order, if no evidence was kept.'}
            csr_sha256: {type: string, description: Of that order.}
        ssh_certificate:
          type: object
          required: [wire]
          properties:
            wire: {type: string, format: byte}
            revoked: {$ref: '#/components/schemas/WhyRevocation'}
        use:
          type: object
          required: [key, intent, done]
          properties:
            key: {type: string}
            tenant: {type: string, description: The tenant key of a ciphertext.}
            intent: {$ref: '#/components/schemas/WhyEntry'}
            done: {$ref: '#/components/schemas/WhyEntry'}
            position: {type: integer, description: 'Among the uses that the intent lists, from 0.'}
            evidence: {type: string, format: byte, description: The record whose digest is in the intent.}
            approvals: {type: array, items: {type: string}}
            openings:
              type: array
              items:
                type: object
                required: [entry, tag, salt, value, retain_until]
                properties:
                  entry: {type: integer}
                  tag: {type: integer}
                  salt: {type: string, format: byte}
                  value: {type: string, format: byte}
                  retain_until: {type: string, format: date-time}
            policy:
              type: object
              required: [entry]
              properties:
                entry: {$ref: '#/components/schemas/WhyEntry'}
                document: {type: string, format: byte, description: 'Canonical JSON, whose digest is in the entry.'}
                approvals: {type: array, items: {type: string}}
        tree:
          type: object
          required: [genesis]
          properties:
            checkpoint: {type: string, description: The newest signed checkpoint.}
            genesis: {type: string, format: byte, description: Entry 0.}
            key_entries: {type: array, items: {$ref: '#/components/schemas/WhyEntry'}, description: The entries that generated checkpoint keys.}
    WhyEntry:
      type: object
      required: [index, leaf]
      properties:
        index: {type: integer}
        leaf: {type: string, format: byte}
        proof: {type: array, items: {type: string, format: byte}, description: 'The inclusion proof of a done entry or a policy''s entry, if the checkpoint covers it.'}
    WhyRevocation:
      type: object
      required: [at]
      properties:
        at: {type: string, format: date-time}
        reason: {type: string}
    QuantumResistance:
      type: string
      enum: ['yes', partly, 'no']
      description: A certificate resists if its key and every signature up to its root are ML-DSA, and partly if some are.
    AlgorithmReport:
      type: object
      additionalProperties: false
      required: [counted_at, certificates, resistant, partly_resistant, algorithms, groups, cas, keys]
      properties:
        counted_at: {type: string, format: date-time}
        certificates: {type: integer, description: 'Neither expired nor revoked, and not those of CAs.'}
        resistant: {type: integer}
        partly_resistant: {type: integer}
        last_classical_expiry: {type: string, format: date-time, description: Of the certificates that resist partly or not at all.}
        algorithms:
          type: array
          description: Totals by the algorithm of keys.
          items:
            type: object
            additionalProperties: false
            properties:
              algorithm: {type: string}
              quantum_resistant: {$ref: '#/components/schemas/QuantumResistance'}
              certificates: {type: integer}
              cas: {type: integer}
              keys: {type: integer}
        groups:
          type: array
          items:
            type: object
            additionalProperties: false
            properties:
              issuer: {type: string}
              profile: {type: string, description: Empty for imported certificates.}
              key_algorithm: {type: string}
              signature_algorithm: {type: string}
              quantum_resistant: {$ref: '#/components/schemas/QuantumResistance'}
              certificates: {type: integer}
              last_expiry: {type: string, format: date-time}
        cas:
          type: array
          items:
            type: object
            additionalProperties: false
            properties:
              name: {type: string}
              parent: {type: string}
              hsm_key: {type: string, description: Absent if its key is elsewhere.}
              key_algorithm: {type: string}
              signature_algorithm: {type: string}
              quantum_resistant: {$ref: '#/components/schemas/QuantumResistance'}
              not_after: {type: string, format: date-time}
        keys:
          type: array
          items:
            type: object
            additionalProperties: false
            properties:
              algorithm: {type: string}
              purpose: {type: string}
              quantum_resistant: {$ref: '#/components/schemas/QuantumResistance'}
              names: {type: array, items: {type: string}}
    RefusalList:
      type: object
      additionalProperties: false
      required: [refusals]
      properties:
        refusals: {type: array, items: {type: object, additionalProperties: false, required: [id, at, path, requester, address, told, cause], properties: {id: {type: string}, at: {type: string, format: date-time}, path: {type: string}, requester: {type: string}, address: {type: string}, told: {type: string}, cause: {type: string}}}}
    DeviceProvisioner:
      type: object
      additionalProperties: false
      required: [name, profile, issuer, names, requesters, built_in]
      properties:
        name: {type: string}
        profile: {type: string}
        issuer: {type: string}
        names: {type: array, items: {type: string}, description: The rules for the names of its certificates.}
        requesters: {type: array, items: {type: string}, description: 'As its certificates have them, one for each protocol and way.'}
        est_url: {type: string}
        scep_url: {type: string}
        built_in: {type: boolean}
    DeviceInvitation:
      type: object
      additionalProperties: false
      required: [id, provisioner, names, state, inviter, created, expires]
      properties:
        id: {type: string}
        provisioner: {type: string}
        names: {type: array, items: {type: string}}
        state: {type: string, enum: [open, used, revoked, expired, orphaned], description: "orphaned: its creator could no longer create it, so it does not work"}
        inviter: {type: string}
        created: {type: string, format: date-time}
        expires: {type: string, format: date-time}
        serial: {type: string, description: Of the certificate that it gave.}
        password: {type: string, description: "EST's password, with any user name, and SCEP's challenge."}
        est_url: {type: string, description: The base of /simpleenroll.}
        scep_url: {type: string}
    SSHCertificate:
      type: object
      additionalProperties: false
      required: [serial, type, principals, key_id, fingerprint, not_before, not_after, state, ca, role, requester, entry, evidence, certificate]
      properties:
        serial: {type: string, description: Decimal.}
        type: {type: string, enum: [user, host]}
        principals: {type: array, items: {type: string}}
        extensions: {type: array, items: {type: string}, description: Each is NAME or NAME=VALUE.}
        critical_options: {type: array, items: {type: string}, description: Each is NAME or NAME=VALUE.}
        key_id: {type: string}
        fingerprint: {type: string, description: Of its key.}
        not_before: {type: string, format: date-time}
        not_after: {type: string, format: date-time}
        state: {type: string, enum: [good, revoked, expired, untrusted], description: 'untrusted: the key that signed it is retired or destroyed.'}
        ca: {type: string}
        role: {type: string}
        requester: {type: string}
        entry: {type: integer, description: Its intent in the audit log.}
        evidence: {type: string, description: The record to which that entry commits.}
        certificate: {type: string, description: The line of a file KEY-cert.pub.}
        revocation: {$ref: '#/components/schemas/SSHRevocation'}
    SSHCertificateList:
      type: object
      additionalProperties: false
      required: [certificates]
      properties:
        certificates: {type: array, items: {$ref: '#/components/schemas/SSHCertificate'}}
        next: {type: string, description: URL of the next page.}
    SSHRevocation:
      type: object
      additionalProperties: false
      required: [at, by]
      properties:
        serial: {type: string}
        unknown_key: {type: boolean, description: 'In the answer for a key: no certificate in the list has it, so its fingerprint may be mistyped.'}
        key_id: {type: string, description: That all certificates of an invited host have.}
        key: {type: string}
        at: {type: string, format: date-time}
        by: {type: string}
        reason: {type: string}
    SSHRole:
      type: object
      additionalProperties: false
      required: [ca, name, type, key, path, requesters, principals, ttl, max_ttl]
      properties:
        ca: {type: string}
        name: {type: string}
        type: {type: string, enum: [user, host]}
        key: {type: string}
        path: {type: string, description: In Vault's API.}
        requesters: {type: array, items: {type: string}, description: Empty without policies.read.}
        principals: {type: array, items: {type: string}}
        extensions: {type: array, items: {type: string}}
        critical_options: {type: array, items: {type: string}}
        ttl: {type: integer, description: Seconds.}
        max_ttl: {type: integer}
    SSHRoleList:
      type: object
      additionalProperties: false
      required: [roles]
      properties:
        roles: {type: array, items: {$ref: '#/components/schemas/SSHRole'}}
    SSHTrust:
      type: object
      additionalProperties: false
      required: [ca, user_keys, known_hosts, krl_url]
      properties:
        ca: {type: string}
        user_keys: {type: array, items: {type: string}}
        known_hosts: {type: array, items: {type: string}}
        user_keys_url: {type: string}
        known_hosts_url: {type: string}
        krl_url: {type: string}
        users_problem: {type: string, description: Why there is no key for users now. Keep those that you have.}
        hosts_problem: {type: string}
    SealRequest:
      type: object
      additionalProperties: false
      properties:
        key: {type: string}
        plaintext: {type: string, format: byte}
        ciphertext: {type: string, format: byte}
        bytes: {type: integer, description: Size of a data key; default 32.}
        context: {type: object, additionalProperties: {type: string}, description: Needed again to open; recorded.}
        associated_data: {type: string, format: byte}
    DecryptRequest:
      type: object
      additionalProperties: false
      properties:
        key: {type: string}
        ciphertext: {type: string, format: byte}
        padding: {type: string, enum: [oaep, pkcs1]}
        hash: {type: string, enum: [SHA-1, SHA-224, SHA-256, SHA-384, SHA-512]}
        mgf_hash: {type: string}
        label: {type: string, format: byte}
    Sealed:
      type: object
      additionalProperties: false
      properties:
        plaintext: {type: string, format: byte}
        ciphertext: {type: string, format: byte}
        key: {type: string}
        version: {type: integer}
        version_entry: {type: integer}
        entry: {type: integer}
        use: {type: integer}
    AccessKey:
      type: object
      additionalProperties: false
      properties:
        access_key_id: {type: string}
        secret_access_key: {type: string}
    Objects:
      type: object
      additionalProperties: false
      properties:
        objects: {type: array, items: {$ref: '#/components/schemas/Object'}}
        warnings: {type: array, description: What the caller cannot do in this family., items: {type: string}}
    Object:
      type: object
      additionalProperties: false
      properties:
        key: {type: string, description: The ID of its tenant key. A tenant key's own description omits it.}
        kind: {type: string, enum: [aes, hmac, data]}
        label: {type: string}
        size: {type: integer, description: 'Of the key or the value, in bytes.'}
        cka_id: {type: string, format: byte}
        application: {type: string}
        flags: {type: object, additionalProperties: {type: boolean}}
    NewObject:
      type: object
      additionalProperties: false
      properties:
        family: {type: string}
        kind: {type: string, enum: [aes, hmac, data]}
        label: {type: string}
        size: {type: integer, description: 'Of the key or the value, in bytes.'}
        cka_id: {type: string, format: byte}
        application: {type: string}
        flags: {type: object, additionalProperties: {type: boolean}}
        value: {type: string, format: byte}
    ObjectRead:
      type: object
      additionalProperties: false
      properties:
        key: {type: string}
    ObjectUse:
      type: object
      additionalProperties: false
      properties:
        key: {type: string, description: 'A tenant key; with `session`, the family.'}
        session:
          type: object
          additionalProperties: false
          properties:
            seed: {type: string, format: byte, description: 16 bytes.}
            kind: {type: string, enum: [aes, hmac]}
            size: {type: integer}
            family_version: {type: integer, description: That of the answer to the first use.}
        action: {type: string, enum: [encrypt, decrypt, sign, verify]}
        mode: {type: string, enum: [cbc, gcm, SHA-1, SHA-224, SHA-256, SHA-384, SHA-512], description: CBC does not pad.}
        iv: {type: string, format: byte}
        associated_data: {type: string, format: byte}
        tag_size: {type: integer, description: In bytes.}
        data: {type: string, format: byte}
        mac: {type: string, format: byte}
        dry_run: {type: boolean, description: Only check that an encryption is allowed. Nothing is recorded.}
    ObjectResult:
      type: object
      additionalProperties: false
      properties:
        data: {type: string, format: byte}
        family_version: {type: integer}
        entry: {type: integer}
        use: {type: integer}
    TenantKeys:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {$ref: '#/components/schemas/TenantKey'}}
        next: {type: string}
    TenantKey:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        name: {type: string, description: 'Its first name, or its former one, or its ID.'}
        names: {type: array, items: {type: string}}
        family: {type: string}
        state: {type: string, enum: [enabled, disabled, pending-destruction, destroyed]}
        family_stopped: {type: boolean}
        held: {type: boolean, description: A crypto officer disabled it.}
        hmac_only: {type: boolean}
        object: {$ref: '#/components/schemas/Object'}
        family_version: {type: integer, description: The version of the family's key on which an object depends.}
        creator: {type: string}
        description: {type: string}
        tags: {type: object, additionalProperties: {type: string}}
        versions: {type: array, description: When each was created., items: {type: string, format: date-time}}
        oldest_version: {type: integer}
        rotate_after: {type: integer, description: Seconds.}
        destroy_at: {type: string, format: date-time}
        uses:
          type: array
          items:
            type: object
            additionalProperties: false
            properties:
              requester: {type: string}
              action: {type: string}
              count: {type: integer}
              first: {type: string, format: date-time}
              last: {type: string, format: date-time}
    TenantKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key: {type: string, description: 'A name; or an ID, if the key exists.'}
        family: {type: string}
        hmac_only: {type: boolean}
        ciphertext: {type: string, format: byte}
        reason: {type: string}
    SealingKeys:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {$ref: '#/components/schemas/SealingKey'}}
    SealingKey:
      type: object
      additionalProperties: false
      properties:
        name: {type: string}
        id: {type: string}
        purpose: {type: string}
        algorithm: {type: string}
        enabled: {type: boolean}
        current_version: {type: integer}
        public_key: {type: string, format: byte}
        has_policy: {type: boolean}
        open_refused: {type: string, description: 'In lists: why the caller may not open with the key.'}
        versions: {type: array, items: {$ref: '#/components/schemas/SealingVersion'}}
    SealingVersion:
      type: object
      additionalProperties: false
      properties:
        version: {type: integer}
        cluster_key: {type: string}
        state: {type: string}
        entry: {type: integer}
        created: {type: string, format: date-time}
        destroyable_from: {type: string, format: date-time}
        uses: {type: array, items: {$ref: '#/components/schemas/SealingUsage'}}
    SealingUsage:
      type: object
      additionalProperties: false
      properties:
        action: {type: string}
        requester: {type: string}
        count: {type: integer}
        last: {type: string, format: date-time}
    KeyUses:
      type: object
      additionalProperties: false
      properties:
        events: {type: array, items: {$ref: '#/components/schemas/KeyUse'}}
        before: {type: integer, description: Where the next page begins; absent after the last.}
        unknown_before: {type: string, format: date-time, description: 'The list of pending ciphertexts may lack older ones: the key was restored, imported or adopted then, or the database recovered.'}
    KeyUse:
      type: object
      additionalProperties: false
      properties:
        ciphertext: {type: string}
        cluster_key: {type: string}
        action: {type: string}
        requester: {type: string}
        time: {type: string, format: date-time}
        outcome: {type: string, enum: [done, refused, failed, pending]}
        note: {type: array, items: {type: string}}
        erased: {type: boolean}
        related: {type: string}
        intent: {type: integer}
        entry: {type: integer}
        use: {type: integer}
    Nothing: {type: object, additionalProperties: false}
    Because: {type: object, additionalProperties: false, properties: {reason: {type: string, description: Recorded in the audit log after the name of the requester.}}}
    Activate: {type: object, additionalProperties: false, properties: {reason: {type: string, description: Recorded in the audit log.}, minutes: {type: integer, description: 'How long the HSM can be used; 0 or absent: 60, at most 1,440.'}}}
    Collection: {type: object, required: [id, member, key, sets, have, expires], properties: {id: {type: string}, member: {type: string}, key: {type: string, format: byte}, sets: {type: array, items: {type: object}}, have: {type: array, items: {type: string}}, expires: {type: string, format: date-time}, minutes: {type: integer, description: How long the shares let an offline HSM sign.}, reason: {type: string}, endorsement: {$ref: '#/components/schemas/Endorsement'}}}
    Drain: {type: object, additionalProperties: false, properties: {reason: {type: string}, force: {type: boolean, description: Even if it is the last HSM that can sign with some key.}}}
    Share: {type: object, additionalProperties: false, required: [officer, set, box], properties: {officer: {type: string}, set: {type: string}, box: {type: string, format: byte}}}
    ImportRequest: {type: object, additionalProperties: false, required: [member], properties: {member: {type: string}}}
    ImportTerms: {type: object, required: [session, member, wrapping_key, hash, mechanisms, expires], properties: {session: {type: string}, member: {type: string}, wrapping_key: {type: string, format: byte}, hash: {type: string}, mechanisms: {type: array, items: {type: string}}, expires: {type: string, format: date-time}, endorsement: {$ref: '#/components/schemas/Endorsement'}}}
    Endorsement: {type: object, description: 'The signature of the signer over a key to encrypt to.', required: [signer, signature], properties: {signer: {type: string, format: byte}, signature: {type: string, format: byte}}}
    Inspect: {type: object, additionalProperties: false, required: [member], properties: {member: {type: string}, cka_id: {type: string, description: hex}, label: {type: string}}}
    ProposalRequest:
      type: object
      additionalProperties: false
      required: [action, parameters]
      properties:
        action: {type: string, description: The kind of request., examples: [generate-key, add-member, remove-member, split-so-pin, destroy-key, repair-key, adopt-key, import-key, export-key, backup-recipient, remove-backup-recipient, backup, retire-cluster, change-roster, change-policy, set-ceilings, make-issuer, rotate-issuer, rotate-key, renew-machines, adopt-machine, rotate-machine, connect-program, cross-sign, sign-subordinate, revoke-issuer, adopt-issuer]}
        parameters: {type: object, description: What the action takes; chancery hsm and chancery key make it.}
        officer: {type: string}
        proposal: {type: string, format: byte}
        signature: {type: string, format: byte}
        lifetime: {type: integer}
    Diagnosis: {type: object, required: [member, ok, steps], properties: {member: {type: string}, ok: {type: boolean}, steps: {type: array, items: {type: object, required: [name, ok], properties: {name: {type: string}, call: {type: string}, code: {type: string}, ok: {type: boolean}, skipped: {type: boolean}, detail: {type: string}, cause: {type: string}, next: {type: string}}}}}}
    Entries:
      type: object
      required: [entries, looked]
      properties:
        looked: {type: integer, description: How many entries were examined.}
        next: {type: string, format: uri, description: Where the search continues; absent when all entries were examined.}
        entries:
          type: array
          items:
            type: object
            required: [index, time, kind, op, leaf_hash, fields]
            properties:
              index: {type: integer}
              time: {type: string, format: date-time}
              kind: {type: string, enum: [genesis, intent, event, unreadable]}
              op: {type: string}
              leaf_hash: {type: string}
              fields: {type: object}
              stated: {type: array, items: {type: string}, description: The fields that are only the requester's statement.}
              end: {type: object, required: [index, kind], properties: {index: {type: integer}, kind: {type: string, enum: [done, failed, orphan]}}}
    HSMMembers: {type: object, required: [members], properties: {members: {type: array, items: {$ref: '#/components/schemas/HSMMember'}}}}
    HSMMember:
      type: object
      required: [name, state, since, serial, label, replication, sessions, in_flight, signatures, starts, keys, ready, bad]
      properties:
        name: {type: string}
        state: {type: string, enum: [starting, up, suspect, down, fenced, drained, joining, absent, inactive]}
        since: {type: string, format: date-time}
        until: {type: string, format: date-time, description: When the activation of an offline HSM ends.}
        why: {type: string, description: Why it is not up.}
        serial: {type: string}
        label: {type: string}
        replication: {type: string, enum: [wrap, native]}
        role: {type: string, enum: [checkpoint, offline], description: 'What it is for; absent: keys of all purposes.'}
        sessions: {type: integer}
        in_flight: {type: integer}
        signatures: {type: integer}
        starts: {type: integer}
        keys: {type: integer}
        ready: {type: integer}
        bad: {type: array, items: {type: string}}
        standing: {type: string, enum: [active, drained, fenced, removed, retired], description: Set by administrators or after invalid signatures.}
        model: {type: string, description: 'Manufacturer, model and firmware of the token.'}
        key_set: {type: string, description: Equal for HSMs that hold the same shared keys.}
        failures: {type: integer, description: 'Attempts without a signature, since the start.'}
        deadlines: {type: integer, description: 'Of those: timed out.'}
        p50_ms: {type: number, description: Median signing time since the start.}
        p99_ms: {type: number}
        cure: {type: string, description: What to do about an HSM that is down.}
        replacement_serial: {type: string, description: Serial number of the device that stands in for the enrolled one.}
        profile: {type: object, description: 'What the device refuses, shows late or limits.'}
    Candidate: {type: object, required: [name, serial, probe_key], properties: {name: {type: string}, serial: {type: string}, label: {type: string}, manufacturer: {type: string}, model: {type: string}, firmware: {type: string}, probe_key: {type: string}, checkpoint_key: {type: string}, checkpoint_algorithm: {type: string}, role: {type: string}, module: {type: string}, replication: {type: string}, weak_unwrap: {type: boolean}, restores: {type: array, items: {type: object, required: [name, spki_sha256, shares_sha256], properties: {name: {type: string}, spki_sha256: {type: string}, shares_sha256: {type: string}}}}}}
    Drift: {type: object, required: [at, findings, asked], properties: {at: {type: string, format: date-time}, findings: {type: array, items: {type: object}}, asked: {type: array, items: {type: string}}, unasked: {type: array, items: {type: string}}, unreachable: {type: array, items: {type: string}}}}
    BackupRecipients: {type: object, required: [recipients], properties: {recipients: {type: array, items: {$ref: '#/components/schemas/BackupRecipient'}}}}
    BackupRecipient: {type: object, required: [name, serial, label, removed, keys, missing, left_out], properties: {name: {type: string}, serial: {type: string}, label: {type: string}, removed: {type: boolean, description: It gets no more keys.}, keys: {type: integer}, missing: {type: array, items: {type: string}}, left_out: {type: object, additionalProperties: {type: string}}, failure: {type: string, description: Why its last verification failed.}}}
    BackupCandidate: {type: object, required: [name, serial], properties: {name: {type: string}, serial: {type: string}}}
    BackupManifest: {type: object, required: [name, manifest, proof], properties: {name: {type: string}, manifest: {type: string, format: byte}, proof: {type: string, format: byte, description: C2SP tlog-proof}}}
    BackupChecks: {type: object, required: [keys], properties: {keys: {type: array, items: {type: object, required: [key, spki_sha256, ok, ms], properties: {key: {type: string}, spki_sha256: {type: string}, ok: {type: boolean}, why: {type: string}, ms: {type: integer}}}}}}
    WriteBackup: {type: object, additionalProperties: false, properties: {start_over: {type: boolean, description: 'Also write to a folder that has lost all its backups, and to a destination that knows a later history than the server.'}}}
    BackupSets: {type: object, required: [sets], properties: {sets: {type: array, items: {type: object, required: [to], properties: {to: {type: string}, name: {type: string}, made: {type: string, format: date-time}, bytes: {type: integer}, error: {type: string}}}}}}
    Ceremonies: {type: object, required: [ceremonies], properties: {ceremonies: {type: array, items: {type: object}}}}
    AdoptReport: {type: object, required: [member, object, algorithms], properties: {member: {type: string}, object: {type: object}, algorithms: {type: array, items: {type: string}}, weak: {type: array, items: {type: string}}, never: {type: array, items: {type: string}}, act: {type: string}}}
    Keys: {type: object, required: [keys], properties: {keys: {type: array, items: {$ref: '#/components/schemas/Key'}}}}
    Key:
      type: object
      required: [name, id, purpose, algorithm, state, spki_sha256, origin, members, ready, birth, adopted, description]
      properties:
        name: {type: string}
        id: {type: string, description: 'CKA_ID, hex'}
        purpose: {type: string}
        algorithm: {type: string}
        state: {type: string, enum: [born, usable, disabled, quarantined, destroyed, lost]}
        spki_sha256: {type: string}
        origin: {type: string}
        members: {type: array, items: {type: string}}
        ready: {type: array, items: {type: string}}
        birth: {type: integer}
        adopted: {type: boolean}
        description: {type: string}
        uses: {type: integer, description: 'Signatures by this node since its start, probes included.'}
        last_use: {type: string, format: date-time}
        public_key: {type: string, format: byte}
        attributes: {type: array, items: {type: object}}
        witnesses:
          type: object
          description: If the key signs only what witnesses have seen, these as NAME+ID, and how many of them must cosign.
          properties:
            keys: {type: array, items: {type: string}}
            quorum: {type: integer}
        version_of:
          type: object
          description: In lists, the key of which this is a version.
          properties:
            key: {type: string}
            key_state: {type: string}
            version: {type: integer}
            state: {type: string}
            current_version: {type: integer}
    KeyVersions:
      type: object
      required: [name, purpose, algorithm, state, current_version, versions, at]
      properties:
        name: {type: string}
        purpose: {type: string}
        algorithm: {type: string}
        state: {type: string}
        current_version: {type: integer}
        at: {type: string, format: date-time}
        versions:
          type: array
          items:
            type: object
            properties:
              version: {type: integer}
              cluster_key: {type: string}
              state: {type: string, enum: [current, previous, prepared, retired, needs-backup, born, disabled, quarantined, destroyed, lost]}
              spki_sha256: {type: string}
              confined_to: {type: array, items: {type: string}}
              starts: {type: string, format: date-time}
        schedule:
          type: object
          properties:
            purpose: {type: string}
            algorithm: {type: string}
            versions: {type: integer}
            oldest_version: {type: integer}
            next_version: {type: integer}
            next_at: {type: string, format: date-time}
            every_days: {type: integer}
    KeyUser:
      type: object
      required: [requester, action, count, first, last]
      properties:
        requester: {type: string, description: All ACME accounts are acme.}
        action: {type: string}
        count: {type: integer}
        first: {type: string, format: date-time}
        last: {type: string, format: date-time}
    KeyActivity:
      type: object
      required: [from, to, total, uses, days]
      properties:
        from: {type: string, format: date}
        to: {type: string, format: date}
        total: {type: integer}
        uses: {type: array, items: {$ref: '#/components/schemas/KeyUser'}}
        days: {type: array, items: {type: object, properties: {day: {type: string, format: date}, count: {type: integer}}}}
        uncounted_entries: {type: integer, description: 'The newest entries that are left out, as after an upgrade.'}
    KeyImpact:
      type: object
      required: [effects, users]
      properties:
        effects: {type: array, items: {type: string}}
        users: {type: array, items: {$ref: '#/components/schemas/KeyUser'}, description: Of the last 30 days.}
    RotateRequest:
      type: object
      additionalProperties: false
      description: Without every_days and ahead, the key is rotated now.
      properties:
        now: {type: boolean}
        every_days: {type: integer, minimum: 0, maximum: 3650, description: 0 ends the schedule.}
        ahead: {type: integer, minimum: 0, maximum: 24, description: How many versions are to be prepared.}
        members: {type: array, items: {type: string}}
        all_hsms: {type: boolean, description: 'Put new versions on all HSMs and into backups, although the current one is on named HSMs.'}
        reason: {type: string}
        lifetime: {type: integer, minimum: 1, maximum: 604800, default: 86400}
    IssueRequest:
      type: object
      additionalProperties: false
      required: [csr, profile]
      properties:
        csr: {type: string, description: 'One PEM block, as openssl req -new writes it.'}
        profile: {type: string, examples: [tls-server]}
        issuer: {type: string, description: 'The issuer; if omitted: the profile''s first, or the default.'}
        names: {type: array, maxItems: 100, items: {type: string}, description: 'Are added to those of the CSR, and judged by the profile like them: hosts, addresses, mailboxes, URIs, upn:ACCOUNT or sid:SID.'}
        replace_names: {type: boolean, description: 'Leave out the names of the CSR, and use only names.'}
        lifetime: {type: string, examples: [7d], description: 'From now, or from not_before; at least 1m, and at most the validity of the profile. 0s is as if omitted.'}
        not_before: {type: string, format: date-time, description: 'An hour ago at the earliest. Not with a profile that needs approval.'}
        not_after: {type: string, format: date-time, description: 'The last second of validity, in place of lifetime. Not with a profile that needs approval.'}
        reason: {type: string, description: 'For the officers, if the profile requires their approval.'}
    CertificateRequest:
      type: object
      additionalProperties: false
      required: [id, state, expires]
      properties:
        warnings: {type: array, items: {type: string}}
        left_out: {type: array, items: {type: string}, description: 'What the request asks for and the certificate lacks, as O=Corp. Only in the answer to that request.'}
        id: {type: string}
        state: {type: string, enum: [pending, approved, done, failed, rejected, expired, cancelled]}
        expires: {type: string, format: date-time, description: The deadline for approval.}
        reason: {type: string, description: Why there is no certificate.}
        certificate: {type: string, format: uri, description: 'URL of the certificate, once it is done.'}
    CfsslAnswer:
      type: object
      additionalProperties: false
      required: [success, result, errors, messages]
      properties:
        success: {type: boolean}
        result:
          type: object
          required: [certificate]
          properties:
            certificate: {type: string, description: PEM.}
            usages: {type: array, items: {type: string}, description: 'For info: what the profile gives, in the words of cfssl.'}
            expiry: {type: string, description: 'For info: the validity that the profile gives.', example: 2160h0m0s}
            left_out: {type: array, items: {type: string}, description: What the request asked for and the certificate lacks.}
        errors: {type: array, items: {type: string}}
        messages: {type: array, items: {type: string}}
    CfsslSign:
      type: object
      additionalProperties: false
      required: [certificate_request]
      properties:
        certificate_request: {type: string, description: PEM.}
        hosts: {type: [array, 'null'], items: {type: string}, description: 'Names of the certificate, whatever the CSR says.'}
        hostname: {type: string, description: 'The same, with commas.'}
        profile: {type: string}
        label: {type: string, description: Name of the issuer.}
        subject: {}
        crl_override: {type: string}
        serial: {}
        extensions: {}
        NotBefore: {type: string}
        NotAfter: {type: string}
        ReturnPrecert: {type: boolean}
        metadata: {type: [object, 'null'], description: 'For a database of cfssl; ignored.'}
        bundle: {type: boolean}
    Reason:
      type: string
      enum: [unspecified, keyCompromise, affiliationChanged, superseded, cessationOfOperation, certificateHold, privilegeWithdrawn]
      description: RFC 5280 §5.3.1. certificateHold can be released. After keyCompromise the key can no longer be certified.
    KeyHash:
      type: object
      additionalProperties: false
      required: [key]
      properties:
        key: {type: string, pattern: '^[0-9a-f]{64}$', description: SHA-256 of its SubjectPublicKeyInfo.}
    RevokeRequest:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: {$ref: '#/components/schemas/Reason'}
        certificate: {type: string, description: 'PEM, or DER in base64; needed for one that the database does not have, after a restore, and for a serial that several issuers have used. An issuer of this CA must have signed it, it must have the serial of the URL, not be a CA certificate and not have expired, unless it is for signatures.'}
        same_key: {type: boolean, description: 'With `only` and keyCompromise: do revoke the other certificates of the key.'}
        since: {$ref: '#/components/schemas/CompromisedSince'}
    CompromisedSince:
      type: string
      format: date-time
      description: 'With keyCompromise, and not with a search: when the key was compromised, between 1999 and now. CRLs and OCSP state it as the date of the revocation. It implies `same_key`. For a certificate that is already revoked it adds the date, or moves it earlier.'
    Status:
      type: object
      additionalProperties: false
      required: [state, node, at, jobs, findings, ends]
      properties:
        state: {enum: [ok, warning, broken], description: The worst of all jobs.}
        restorable: {type: boolean, description: The keys and the database could be restored after the loss of the machine.}
        node: {type: string}
        at: {type: string, format: date-time}
        jobs:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, state, summary]
            properties:
              name: {type: string, description: 'certificates, revocation, keys, restore, access, server or security.'}
              state: {enum: [ok, warning, broken]}
              summary: {type: string}
        findings: {type: array, description: 'Worst first. Beyond 20 of one check, one stands for the rest.', items: {$ref: '#/components/schemas/Finding'}}
        ends:
          type: array
          description: What expires within 30 days, earliest first; at most 20 of a kind.
          items:
            type: object
            additionalProperties: false
            required: [kind, name, at, renews]
            properties:
              kind: {type: string, description: 'issuer, root, subordinate-ca, ocsp-responder, signing-certificate, timestamp-certificate, https-certificate or credential.'}
              name: {type: string}
              at: {type: string, format: date-time}
              renews: {type: boolean, description: 'The server renews it, and nothing prevents that now.'}
        notes:
          type: array
          description: Advice that changes no state. It is absent if there is none.
          items:
            type: object
            additionalProperties: false
            required: [check, text, cure]
            properties:
              check: {type: string, description: 'features-unused: features are on, and nothing shows that they have been used. no-ceilings: the signer has no signing limits. ceilings-differ: they differ from what the policies need.'}
              text: {type: string}
              cure: {type: string}
    Finding:
      type: object
      additionalProperties: false
      required: [job, check, severity, text]
      properties:
        job: {type: string}
        check: {type: string, description: Its kind; docs/reference/health-checks.md lists them.}
        help: {type: string, description: The URL of the section of the manual about the check.}
        severity: {enum: [warning, broken]}
        subject: {type: string, description: 'Name of the issuer, key, HSM or the like.'}
        text: {type: string, description: 'What it means for users, and why.'}
        cure: {type: string}
        cause: {type: string, description: The check of the finding that this one is a consequence of. Fix that finding first.}
        affects: {type: array, items: {type: string}, description: 'Profiles, provisioners and issuers that depend on the subject.'}
        ends: {type: string, format: date-time, description: The deadline.}
    RecallVersion:
      type: object
      additionalProperties: false
      required: [key_name, name, key, signatures, covered]
      properties:
        key_name: {type: string}
        name: {type: string, description: 'Of the version, such as `release.v2`.'}
        key: {type: string, description: 'SHA-256 of its SubjectPublicKeyInfo, hex.'}
        serials: {type: array, items: {type: string}, description: 'With `key_name`: of the certificates that it could use, hex.'}
        signatures: {type: integer, description: Since the date.}
        unsearched: {type: boolean, description: None was found before the time ran out.}
        covered: {type: boolean, description: 'It is to be revoked: it has signed since the date, or is already revoked as compromised.'}
    SameKey:
      type: array
      description: Other certificates that are valid although their key was compromised.
      items: {$ref: '#/components/schemas/Summary'}
    Revoked:
      allOf:
        - $ref: '#/components/schemas/Certificate'
        - type: object
          properties:
            same_key: {$ref: '#/components/schemas/SameKey'}
            already: {type: boolean, description: It was revoked before.}
    Released:
      allOf:
        - $ref: '#/components/schemas/Certificate'
        - type: object
          properties:
            also_released: {type: array, items: {$ref: '#/components/schemas/Summary'}}
    Summary:
      type: object
      required: [serial, issuer, profile, names, requester, not_after, revoked, renewed]
      properties:
        serial: {type: string, pattern: '^([0-9a-f]{2}){1,20}$'}
        issuer: {type: string}
        profile: {type: string}
        names:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [type, value]
            properties:
              type: {type: string, enum: [dns, ip, email, uri, upn, sid, device]}
              value: {type: string}
        requester: {type: string, description: Pseudonym as in the audit log.}
        common_name: {type: string, description: 'Of the subject, if it has one. Several are listed in its order, with commas.'}
        foreign: {type: boolean, description: 'It was issued before its issuer was adopted. Profile, requester and receipt are not known; for some, only serial and expiry are.'}
        not_before: {type: string, format: date-time}
        not_after: {type: string, format: date-time}
        renewed: {type: boolean, description: A later certificate has the same names and profile.}
        revoked:
          oneOf:
            - {type: 'null'}
            - type: object
              additionalProperties: false
              required: [reason, at]
              properties:
                reason: {type: string}
                at: {type: string, format: date-time}
                since: {type: string, format: date-time, description: 'When the key was compromised, if that is known.'}
    Certificate:
      allOf:
        - $ref: '#/components/schemas/Summary'
        - type: object
          required: [chain]
          properties:
            certificate: {type: string, description: PEM., pattern: '^-----BEGIN CERTIFICATE-----'}
            chain: {type: string, description: 'PEM of the issuers, nearest first, without the root.'}
            receipt: {$ref: '#/components/schemas/Receipt'}
            warnings: {type: array, items: {type: string}, description: 'What the holder may not expect, such as that it was shortened to the end of its issuer.'}
            left_out: {type: array, items: {type: string}, description: 'What the request asks for and the certificate lacks, as O=Corp. Only in the answer to that request.'}
            renews: {type: string, description: Serial of the certificate before it with the same names and profile., pattern: '^([0-9a-f]{2}){1,20}$'}
            renewed_by: {type: string, description: Serial of the one after it., pattern: '^([0-9a-f]{2}){1,20}$'}
    Receipt:
      type: object
      description: The promise that the certificate is in the audit log; the proof exists within 2 s.
      additionalProperties: false
      required: [origin, index, proof_url]
      properties:
        origin: {type: string, description: Origin line of the audit log's checkpoints.}
        index: {type: integer, minimum: 0, description: Index of the entry.}
        leaf: {type: string, contentEncoding: base64, description: The entry; only in the response to the issuance.}
        proof_url: {type: string, format: uri}
    KeyRequest:
      type: object
      additionalProperties: false
      required: [name, purpose, algorithm]
      properties:
        name: {type: string, pattern: '^[a-z0-9][a-z0-9._-]{0,62}$'}
        purpose: {type: string, enum: [document, code, ocsp, timestamp]}
        algorithm: {type: string, description: "Such as P-256, RSA-3072 or RSA-2560-SHA384."}
        members: {type: array, items: {type: string}, description: HSMs that should hold it; absent means all.}
        officer: {type: string, description: 'The requester, if that is an officer.'}
        proposal: {type: string, contentEncoding: base64, description: The officer's proposal.}
        signature: {type: string, contentEncoding: base64, description: The officer's signature with decision "request".}
        lifetime: {type: integer, minimum: 1, maximum: 604800, default: 86400, description: Seconds that the request may wait; an officer's proposal carries its own.}
    Vote:
      type: object
      additionalProperties: false
      required: [officer, decision, signature]
      properties:
        officer: {type: string}
        decision: {type: string, enum: [approve, reject]}
        signature: {type: string, contentEncoding: base64, description: 'ECDSA, DER.'}
        reason: {type: string, maxLength: 500, description: 'Why the officer rejects. Recorded in the audit log; the signature does not cover it.'}
        checked: {type: boolean, description: 'The voter has derived the digests of a release from its files. An approval needs it if the act ends in `checked-by approvers`.'}
    ApprovalState: {type: string, enum: [pending, approved, done, failed, rejected, expired, cancelled]}
    Approval:
      type: object
      additionalProperties: false
      required: [id, state, action, acts, requester, parameters, proposal, not_before, expires, quorum, votes, leaf, approve]
      properties:
        id: {type: string, pattern: '^[0-9a-f]{16}$'}
        state: {$ref: '#/components/schemas/ApprovalState'}
        action: {type: string, examples: [generate-key]}
        acts: {type: array, minItems: 1, items: {type: string}, description: 'What will be done, line by line.'}
        requester: {type: string, description: 'admin-token, or officer: and a name.'}
        parameters: {type: object, description: All parameters; the proposal holds their digest.}
        proposal: {type: string, contentEncoding: base64, description: What officers sign.}
        not_before: {type: string, format: date-time}
        expires: {type: string, format: date-time}
        quorum: {type: integer, minimum: 2, description: How many officers must approve.}
        votes:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [officer, decision, signature, leaf]
            properties:
              officer: {type: string}
              decision: {type: string, enum: [approve, reject]}
              signature: {type: string, contentEncoding: base64}
              leaf: {type: integer, minimum: 0, description: Index in the audit log.}
              reason: {type: string, description: Of a rejection. Not in lists.}
        leaf: {type: integer, minimum: 0, description: Index of the proposal in the audit log.}
        grant: {type: string, pattern: '^[0-9a-f]{64}$', description: Once approved.}
        result: {description: The outcome., type: object}
        reason: {type: string, description: Why it failed.}
        waits_for: {type: string, description: 'What a pending request lacks besides votes, such as an SO PIN. It runs once that is there.'}
        obsolete: {type: string, description: 'Why a pending request can no longer work, such as a key that exists by now. Not in lists.'}
        brief:
          type: object
          description: The request in words, as the console shows it. Officers do not sign it. Only with `brief=true`.
          additionalProperties: false
          required: [sentence, consequences, final]
          properties:
            sentence: {type: string, description: Who wants what.}
            consequences: {type: array, items: {type: string}}
            figures: {type: array, items: {type: string}, description: How much a pending request would affect if it ran now.}
            final: {type: boolean, description: It cannot be undone.}
            warnings: {type: array, items: {type: string}, description: What and whom a pending request would stop or change.}
            rows:
              type: array
              description: What the parameters refer to, such as the version and last use of a key.
              items: {type: object, required: [label, value], properties: {label: {type: string}, value: {type: string}}}
        approve: {type: string, description: The command by which an officer approves it.}
    ACMEProblemDocument: {type: object, description: 'RFC 8555 §6.7.', required: [type, detail], properties: {type: {type: string}, detail: {type: string}}}
    ACMEOrder:
      type: object
      additionalProperties: false
      required: [id, account, provisioner, status, names, created, expires]
      properties:
        id: {type: string}
        account: {type: string}
        provisioner: {type: string}
        status: {type: string, enum: [pending, ready, processing, valid, invalid]}
        names: {type: array, items: {type: object, additionalProperties: false, required: [type, value], properties: {type: {type: string, enum: [dns, ip]}, value: {type: string}}}}
        profile: {type: string, description: If the client asked for one.}
        created: {type: string, format: date-time}
        expires: {type: string, format: date-time}
        serial: {type: string, description: Serial of its certificate.}
        problem: {$ref: '#/components/schemas/ACMEProblemDocument'}
    ACMEAccount:
      type: object
      additionalProperties: false
      required: [id, provisioner, status, contact, created, thumbprint]
      properties:
        id: {type: string}
        provisioner: {type: string}
        status: {type: string, enum: [valid, deactivated, revoked]}
        contact: {type: array, items: {type: string}}
        created: {type: string, format: date-time}
        binding: {type: string, description: The kid that it was made with.}
        group: {type: string, description: A group of the provisioner.}
        thumbprint: {type: string, description: Thumbprint of its key (RFC 7638).}
    ACMEAuthorization:
      type: object
      additionalProperties: false
      required: [id, name, subdomains, approved, status, expires, challenges]
      properties:
        id: {type: string}
        name: {type: object, additionalProperties: false, required: [type, value], properties: {type: {type: string, enum: [dns, ip]}, value: {type: string}}}
        subdomains: {type: boolean, description: 'It also covers subdomains (RFC 9444).'}
        approved: {type: boolean, description: 'Pre-approved: the name needed no challenge.'}
        status: {type: string, enum: [pending, valid, invalid, deactivated, expired, revoked]}
        expires: {type: string, format: date-time}
        challenges:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [id, type, status, validated, steps]
            properties:
              id: {type: string}
              type: {type: string}
              status: {type: string, enum: [pending, processing, valid, invalid]}
              validated: {type: [string, 'null'], format: date-time}
              problem: {$ref: '#/components/schemas/ACMEProblemDocument'}
              steps: {type: array, items: {$ref: '#/components/schemas/ACMEStep'}}
    ACMEStep:
      type: object
      description: One thing that this CA did to prove a name.
      additionalProperties: false
      required: [after_us, what]
      properties:
        after_us: {type: integer, description: Microseconds since the validation began.}
        what: {type: string, description: 'dns, connect, tls, request, answer, again; of an attestation: root, key, os, device'}
        target: {type: string, description: 'What was asked: a name and type, an address, a URL.'}
        result: {type: string, description: 'The result, short and escaped.'}
    ACMERefused:
      type: object
      additionalProperties: false
      required: [id, at, path, client, agent, problem, remedy]
      properties:
        id: {type: string}
        at: {type: string, format: date-time}
        account: {type: string, description: 'Absent: the request was not authenticated.'}
        order: {type: string}
        path: {type: string, description: Under /acme/.}
        client: {type: string, description: Address.}
        agent: {type: string, description: The User-Agent of the client.}
        problem: {$ref: '#/components/schemas/ACMEProblemDocument'}
        remedy: {type: string, description: In plain words.}
    Descendant:
      type: object
      additionalProperties: false
      required: [kind, id, names, through]
      properties:
        kind: {type: string, enum: [service-account, request, invitation, external-account-key, acme-account, certificate, ssh-certificate]}
        id: {type: string, description: As the route that revokes this kind takes it.}
        names: {type: array, items: {type: string}, description: What it is for.}
        through: {type: string, description: 'The requester, invitation, key or certificate with which it was obtained.'}
        expires: {type: string, format: date-time}
    Binding:
      type: object
      additionalProperties: false
      required: [kid, provisioner, label, reusable, creator, created, expires, revoked, accounts, directory]
      properties:
        kid: {type: string}
        provisioner: {type: string}
        label: {type: string}
        group: {type: string}
        reusable: {type: boolean}
        creator: {type: string}
        created: {type: string, format: date-time}
        expires: {type: string, format: date-time, description: For new accounts; existing ones are unaffected.}
        revoked: {type: [string, 'null'], format: date-time}
        accounts: {type: integer, description: Accounts created with it.}
        orphaned: {type: boolean, description: 'Its creator could no longer create it, so it creates no more accounts.'}
        hmac_key: {type: string, description: 'base64url; only when created.'}
        directory: {type: string, format: uri}
    Machine:
      type: object
      additionalProperties: false
      required: [id, name, kind, roles, owner, created, expires, last_used, revoked, account, account_ends, organisation]
      properties:
        id: {type: string, pattern: '^[0-9a-f]{16}$'}
        name: {type: string}
        kind: {type: string, enum: [token, certificate]}
        roles: {type: array, items: {type: string}}
        owner: {type: string, description: Who made it.}
        key_problem: {type: string, description: 'In the list: why its key gives no access, as after the revocation of a client certificate.'}
        created: {type: string, format: date-time}
        expires: {type: string, format: date-time}
        last_used: {type: [string, 'null'], format: date-time, description: 'To the minute; null: never.'}
        revoked: {type: [string, 'null'], format: date-time}
        token: {type: string, description: Only when created.}
        account: {type: string, description: 'The ID of the account, which stays when its credential is replaced.'}
        account_ends: {type: string, format: date-time, description: '`expires` is the end of this credential.'}
        token_lifetime: {type: integer, description: 'Seconds, if the account renews its own tokens.'}
        replaced: {type: string, format: date-time, description: When the next credential took its place.}
        organisation: {type: boolean, description: 'It belongs to the organisation, and no longer depends on `owner`.'}
    Roster:
      type: object
      description: Who the officers are, and how many must approve.
      additionalProperties: false
      required: [officers, quorum]
      properties:
        version: {type: integer, minimum: 1, description: 'Absent: the list of users of the first entry.'}
        quorum: {type: integer, minimum: 2, maximum: 20}
        cli_votes: {type: integer, minimum: 1, description: How many approvals must be by a CLI key.}
        rp_id: {type: string, description: Relying party of the passkeys (WebAuthn).}
        origins: {type: array, items: {type: string}}
        groups:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, quorum, members]
            properties: {name: {type: string}, quorum: {type: integer, minimum: 1}, members: {type: array, items: {type: string}}}
        officers:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name]
            properties:
              name: {type: string}
              spki: {type: string, contentEncoding: base64, description: 'Of the CLI key, DER.'}
              passkeys:
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [id, spki]
                  properties: {id: {type: string, contentEncoding: base64}, spki: {type: string, contentEncoding: base64}, label: {type: string}}
              roles:
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [role]
                  properties: {role: {type: string}, issuer: {type: string}, profile: {type: string}, key: {type: string}}
    Officers:
      type: object
      additionalProperties: false
      required: [version, entry, roster_digest, roster, enrolments]
      properties:
        version: {type: integer, minimum: 0}
        entry: {type: integer, minimum: 0, description: Index of the audit log entry that put the list of users into force.}
        roster_digest: {type: string, pattern: '^[0-9a-f]{64}$'}
        roster: {$ref: '#/components/schemas/Roster'}
        earlier: {$ref: '#/components/schemas/Roster'}
        enrolments: {type: array, items: {$ref: '#/components/schemas/Enrolment'}}
    Enrolment:
      type: object
      additionalProperties: false
      required: [id, name, roles, by, created, expires, passkeys, state]
      properties:
        id: {type: string, pattern: '^[0-9a-f]{16}$'}
        name: {type: string}
        roles: {type: array, items: {type: string}}
        by: {type: string, description: Who made the link.}
        created: {type: string, format: date-time}
        expires: {type: string, format: date-time}
        passkeys: {type: integer, minimum: 0, description: Made so far.}
        state: {type: string, enum: [open, done, withdrawn]}
        link: {type: string, description: Only when created.}
        parameters: {type: object, description: 'Once it is done: those of the action change-roster.'}
    DrillStep:
      type: object
      additionalProperties: false
      required: [what, state]
      properties: {what: {type: string}, state: {type: string, enum: [done, next, later]}}
    DrillCount:
      type: object
      additionalProperties: false
      required: [what, certificates, example]
      properties: {what: {type: string}, certificates: {type: integer}, example: {type: string}}
    ChosenList:
      type: object
      additionalProperties: false
      required: [version, id, search, by, certificates]
      properties:
        version: {type: integer, enum: [1]}
        id: {type: string, description: Random; no two lists are the same.}
        search: {type: string}
        by: {type: string}
        certificates: {type: array, description: 'ISSUER/SERIAL of each, newest first.', items: {type: string}}
    DrillReport:
      type: object
      additionalProperties: false
      required: [version, id, ledger, issuer, issuer_sha256, successor, rehearsal, by, reason, begun, ended, steps, toll, pace, entries]
      properties:
        version: {type: integer, enum: [1]}
        id: {type: string, description: Random; no two reports are the same.}
        ledger: {type: string, description: Origin of its checkpoints.}
        issuer: {type: string}
        issuer_sha256: {type: string, description: Hash of its certificate.}
        successor: {type: string}
        rehearsal: {type: boolean, description: No step had been done.}
        by: {type: string}
        reason: {type: string}
        begun: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        steps: {type: array, items: {$ref: '#/components/schemas/DrillStep'}}
        toll:
          type: object
          additionalProperties: false
          required: [certificates, renewing, waiting, refused, replaced, rules, people, cases, more]
          properties:
            certificates: {type: integer, description: Of the issuer and in use.}
            renewing: {type: integer, description: Their ACME clients renew when they are told to.}
            waiting: {type: integer, description: Would be issued; someone must reapply.}
            refused: {type: integer, description: Would not be issued as they are.}
            replaced: {type: integer, description: In use and signed by the successor.}
            rules: {type: array, description: 'The rules that refuse some, by request field.', items: {$ref: '#/components/schemas/DrillCount'}}
            people: {type: array, description: Who must reapply., items: {$ref: '#/components/schemas/DrillCount'}}
            cases:
              type: array
              description: Certificates that do not renew automatically.
              items:
                type: object
                additionalProperties: false
                required: [serial, names, profile, requester, why]
                properties: {serial: {type: string}, names: {type: array, items: {type: string}}, profile: {type: string}, requester: {type: string}, rule: {type: string}, why: {type: string}}
            more: {type: integer, description: Cases that are not listed.}
        pace:
          type: object
          additionalProperties: false
          required: [signatures_per_second, signing_seconds, waves, wave_seconds, notice_seconds]
          properties:
            signatures_per_second: {type: number, description: 'Measured at the HSMs, with one signature at a time each; 0: not known.'}
            signing_seconds: {type: integer}
            waves: {type: integer}
            wave_seconds: {type: integer}
            notice_seconds: {type: integer, description: Until all ACME clients have asked when to renew.}
        entries:
          type: array
          description: What the audit log says of the replacement.
          items:
            type: object
            additionalProperties: false
            required: [index, time, what]
            properties: {index: {type: integer}, time: {type: string, format: date-time}, what: {type: string}, by: {type: string}, why: {type: string}}
    Issuer:
      type: object
      additionalProperties: false
      required: [name, parent, key, subject, serial, sha256, not_before, not_after, default, revoked, halted, certificate, cross_certificates]
      properties:
        name: {type: string}
        parent: {type: string, description: Who signed its certificate; its own name if no CA here did.}
        key: {type: string}
        subject: {type: string}
        serial: {type: string}
        sha256: {type: string, pattern: '^[0-9a-f]{64}$', description: Hash of the certificate.}
        not_before: {type: string, format: date-time}
        not_after: {type: string, format: date-time}
        chain_ends: {type: string, format: date-time, description: When the first certificate of its chain expires.}
        entry: {type: integer, minimum: 1, description: Index of the audit log entry that recorded its certificate.}
        default: {type: boolean, description: It signs requests that name no issuer.}
        revoked: {type: boolean}
        halted: {type: boolean, description: It signs nothing until its CRL is correct again.}
        closed: {type: boolean, description: It issues no more certificates; CRLs and OCSP responses continue.}
        last_ends: {type: string, format: date-time, description: 'If closed: when the last certificate that it issued expires.'}
        profile: {type: string, description: Profile of its certificate; absent if another CA or audit log issued it.}
        successor: {type: string, description: The issuer that took its place.}
        last: {type: boolean, description: It is meant to end; no successor is prepared.}
        lost: {type: boolean, description: Its key was lost with the HSMs.}
        unusable: {type: string, description: Why it signs only CRLs until it has another certificate.}
        ocsp_key: {type: string, description: Name of the key that answers OCSP requests; absent if the issuer does not answer.}
        certificate: {type: string, description: PEM.}
        external_parent: {type: string, description: "The subject of the CA elsewhere that signed its certificate. Without it, an issuer that is its own parent is a root."}
        external_chain: {type: string, description: "With external_parent: the certificates above it, PEM, nearest first, with the root."}
        subordinates:
          type: array
          description: >-
            Its certificates for CAs whose keys are elsewhere. The action sign-subordinate asks for one, with the parameters name, issuer,
            profile, csr (DER in base64), path_len, permit or any_name, and optionally validity and deny; revoke-issuer with serials revokes them.
          items:
            type: object
            additionalProperties: false
            required: [name, subject, serial, not_before, not_after, path_len, revoked, renewed, certificate]
            properties:
              name: {type: string}
              subject: {type: string}
              serial: {type: string}
              not_before: {type: string, format: date-time}
              not_after: {type: string, format: date-time}
              path_len: {type: integer, minimum: 0}
              permit: {type: array, items: {type: string}}
              deny: {type: array, items: {type: string}}
              revoked: {type: boolean}
              renewed: {type: boolean, description: 'Another certificate of that name is not revoked, and expires later.'}
              certificate: {type: string, description: PEM.}
        cross_certificates:
          type: array
          items: {type: object, additionalProperties: false, required: [by, certificate], properties: {by: {type: string, description: 'Name of the issuer that signed it, or the distinguished name of an external CA.'}, certificate: {type: string, description: PEM.}}}
    PolicyList: {type: object, additionalProperties: false, required: [policies], properties: {policies: {type: array, items: {$ref: '#/components/schemas/Policy'}}, default_provisioner: {type: object, description: 'In the list of all policies: the ACME provisioner `default` as the configuration file defines it, while no policy does.'}}}
    Examined:
      type: object
      additionalProperties: false
      required: [valid, signatures]
      properties:
        format: {type: string}
        valid: {type: boolean, description: 'There is at least one signature, and all are valid.'}
        problem: {type: string, description: 'Why there is no signature, or none that can be read.'}
        signatures:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [valid]
            properties:
              valid: {type: boolean}
              problem: {type: string, description: Why it is not valid.}
              signer: {type: string, description: Subject of the certificate or user id of the OpenPGP key.}
              serial: {type: string, description: 'Serial of the certificate, hex.'}
              root: {type: string}
              time: {type: string, format: date-time, description: 'As the time-stamp says, or, without one, as the signer claims.'}
              foreign: {type: boolean, description: 'An Authenticode signature beside a valid one, which fits the file and leads to other roots or uses SHA-1. It does not make the file invalid.'}
              stamped_by: {type: string, description: 'The time-stamping authority; none: the signer claims the time.'}
              revocation: {type: string, enum: [good, revoked, unknown], description: '`revoked`: after the signature was made.'}
              notes: {type: array, items: {type: string}}
              ledger: {type: object, additionalProperties: false, required: [index, proof_url], description: 'Entry that has the signature; none: it was not made here.', properties: {index: {type: integer}, proof_url: {type: string}}}
    TokenExchange:
      type: object
      required: [grant_type, subject_token, subject_token_type]
      properties:
        grant_type: {type: string, enum: ['urn:ietf:params:oauth:grant-type:token-exchange']}
        subject_token: {type: string, description: The ID token of the job; its audience is this CA alone.}
        login: {type: string, description: 'LOGIN or LOGIN/ROLE. Default: the one role that admits the job and may sign.'}
        subject_token_type: {type: string, enum: ['urn:ietf:params:oauth:token-type:jwt', 'urn:ietf:params:oauth:token-type:id_token']}
    Statement:
      type: object
      description: The description of a file to be signed. `chancery sign --dry-run --json` shows one.
      additionalProperties: false
      required: [format, hash, digest, artefact]
      properties:
        format: {type: string, examples: [pe, jar, pdf, cms]}
        hash: {type: string, enum: [sha256, sha384, sha512]}
        digest: {type: string, format: byte, description: Digest of what the format has signed.}
        fields: {type: object, additionalProperties: {type: string}, description: What else the signature covers; each format has its own.}
        artefact: {type: string, format: byte, description: 'SHA-256 of the whole unsigned file. It is recorded and shown as the requester''s statement, unless somebody else has checked it.'}
        size: {type: integer, minimum: 0}
    Recipe:
      type: object
      description: All that a statement depends on besides its file. The server sets `hash`, `stamped`, `requester` and `chain` itself.
      additionalProperties: false
      properties:
        time: {type: string, format: date-time, description: The signing time that is written into files.}
        fields: {type: object, additionalProperties: {type: string}, description: 'Options of the formats; `pe:url` is for one format only.'}
        attachments: {type: object, additionalProperties: {type: string, format: byte}, description: '`font` and `picture` of a visible PDF signature.'}
        detached: {type: boolean}
        replace: {type: boolean, description: Signatures of others are removed.}
        hash: {type: string}
        stamped: {type: boolean}
        requester: {type: string}
        chain: {type: array, items: {type: string, format: byte}}
    Mismatches:
      type: object
      additionalProperties: false
      required: [mismatches]
      properties:
        mismatches:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [position, name, approver]
            properties:
              position: {type: integer}
              name: {type: string}
              approver: {type: string}
    ReleaseFile:
      type: object
      description: A file with its statement, or a package whose content is signed first.
      additionalProperties: false
      required: [name]
      properties:
        name: {type: string, maxLength: 1024}
        statement: {$ref: '#/components/schemas/Statement'}
        package:
          type: object
          additionalProperties: false
          required: [sha256, size, files]
          properties:
            sha256: {type: string, format: byte, description: Of the unsigned package.}
            size: {type: integer, minimum: 0}
            format: {type: string, description: Of its own signature; a ZIP archive has none.}
            files:
              type: array
              items:
                type: object
                additionalProperties: false
                required: [name, statement]
                properties: {name: {type: string}, statement: {$ref: '#/components/schemas/Statement'}}
    Signature:
      type: object
      additionalProperties: false
      required: [id, signature, signed_at, timestamped, receipt]
      properties:
        id: {type: string, description: Id of the request.}
        signature: {type: string, format: byte, description: 'As the format needs it: CMS in DER, an OpenPGP packet, or the plain signature.'}
        signed_at: {type: string, format: date-time}
        timestamped: {type: boolean}
        chain: {type: string, description: 'PEM, the certificate of the key first.'}
        receipt: {$ref: '#/components/schemas/Receipt'}
    SigningRequest:
      type: object
      additionalProperties: false
      required: [id, state, expires]
      properties:
        id: {type: string}
        state: {type: string}
        expires: {type: string, format: date-time}
        reason: {type: string, description: Why there is no signature.}
        release: {type: boolean, description: 'It is for a list of files, whose signatures are collected one by one.'}
        waits_for: {type: string, enum: [builder]}
        obsolete: {type: string, description: 'Why a pending request can no longer work, as after a change of its approvers.'}
        signature: {$ref: '#/components/schemas/Signature'}
    SigningKey:
      type: object
      additionalProperties: false
      required: [name, purpose, algorithm, public_key, hash, formats, policy]
      properties:
        name: {type: string}
        purpose: {type: string, enum: [code, document, openpgp, digest]}
        algorithm: {type: string}
        public_key: {type: string, description: 'PEM, SubjectPublicKeyInfo (RFC 5280 §4.1.2.7).'}
        spki_sha256: {type: string, description: 'Of the current version, hex.'}
        hash: {type: string, description: The hash algorithm for files signed with it.}
        formats: {type: [array, 'null'], items: {type: string}}
        timestamps: {type: array, items: {type: string}, description: The formats that get a timestamp by default.}
        no_timestamps: {type: string, description: Why other formats that could carry a timestamp get none.}
        policy: {type: object, description: 'What it signs, for whom and how often; docs/signing/keys.md describes it.'}
        chain: {type: string, description: 'PEM, its certificate first.'}
        openpgp: {type: string, description: 'Public key for OpenPGP, armored.'}
        caller: {type: string, description: The name that a visible signature shows for the one who asks.}
        witnessed: {type: boolean, description: 'Each signature waits for witnesses, so send more requests at a time. Absent in lists.'}
        max_upload: {type: integer, description: 'The largest file that can be uploaded for this key, in bytes. Absent in lists.'}
    Policy:
      type: object
      additionalProperties: false
      required: [kind, name, version, state, document]
      properties:
        kind: {type: string}
        name: {type: string}
        version: {type: integer, minimum: 0, description: '0: built in.'}
        state: {type: string, enum: [draft, active, replaced, retired]}
        author: {type: string}
        made: {type: string, format: date-time}
        leaf: {type: integer, minimum: 0, description: Index of the audit log entry that put it into force.}
        document: {type: object}
    ApprovalList:
      type: object
      additionalProperties: false
      required: [approvals, terms]
      properties:
        approvals: {type: array, items: {$ref: '#/components/schemas/Approval'}}
        terms:
          type: object
          description: What a client needs to know to make a proposal.
          additionalProperties: false
          required: [ledger, roster, roster_digest, policy_digest]
          properties:
            ledger: {type: string, pattern: '^[0-9a-f]{64}$'}
            roster: {$ref: '#/components/schemas/Roster'}
            roster_digest: {type: string, pattern: '^[0-9a-f]{64}$'}
            policy_digest: {type: string, pattern: '^[0-9a-f]{64}$'}
            for_signer: {type: boolean, description: An officer who asks must first get the request's terms from /api/v1/approvals/terms.}
    RequestDraft:
      type: object
      additionalProperties: false
      required: [action, parameters]
      properties:
        action: {type: string}
        parameters: {type: object}
    Ceilings:
      type: object
      additionalProperties: false
      required: [approved, needed]
      properties:
        digest: {type: string, pattern: '^[0-9a-f]{64}$', description: Of the approved signing limits; absent if there are none.}
        enforced: {type: string, pattern: '^[0-9a-f]{64}$', description: The digest of those that this node enforces.}
        approved: {type: object, description: The version and the allowances of each policy.}
        needed: {type: object, description: The entries that differ from what the policies need.}
    AuditOrder:
      type: object
      additionalProperties: false
      required: [kind]
      properties:
        kind: {type: string, enum: [evidence, export, jsonl, syslog, verify]}
        period: {type: string, description: 'Of evidence, instead of from and to: last-month, 2026-Q4 and the like.'}
        from: {type: string, description: 'Of evidence: the first day in UTC, as 2026-12-01.'}
        to: {type: string, description: The last day; by default today.}
        seed: {type: string, maxLength: 200, description: 'Of evidence: it decides the sample of certificates. By default a random one.'}
        personal_data: {type: boolean, description: Of evidence and exports.}
        without_archive: {type: boolean, description: Of exports.}
        first_entry: {type: integer, minimum: 0, description: Of jsonl and syslog.}
    AuditTask:
      type: object
      required: [id, order, state, percent]
      properties:
        id: {type: string}
        order: {$ref: '#/components/schemas/AuditOrder'}
        state: {type: string, enum: [waiting, running, done, failed, violated], description: With violated the log does not verify.}
        step: {type: string, description: While it runs.}
        percent: {type: integer, description: Of that step.}
        error: {type: string}
        bytes: {type: integer, description: The size of its file.}
        expires: {type: string, format: date-time}
        verification: {type: object, description: What `chancery audit verify --json` prints.}
        export:
          type: object
          required: [origin, entries, certificates]
          properties:
            origin: {type: string}
            entries: {type: integer}
            certificates: {type: integer}
            left_out: {type: array, items: {type: string}, description: What is newer than the checkpoint.}
            lacks_cosignatures: {type: integer, description: Witnesses that have not cosigned the checkpoint.}
        evidence:
          type: object
          required: [verdict, uses, certificates, revocations, sampled, sampled_with_findings, keys]
          properties:
            verdict: {type: string}
            until: {type: string, format: date-time, description: Set if the log ends before the period does.}
            misdated: {type: integer, description: Entries that are counted although their dates are outside the period.}
            incidents: {type: integer, description: 'Alarms, repairs, adoptions of rows and recoveries in the period.'}
            no_signer_report: {type: boolean, description: No signer checked the period.}
            uses: {type: integer}
            certificates: {type: integer}
            revocations: {type: integer}
            sampled: {type: integer}
            sampled_with_findings: {type: integer}
            keys:
              type: array
              items:
                type: object
                required: [name, uses]
                properties:
                  name: {type: string}
                  uses: {type: integer}
                  only_counted: {type: boolean, description: 'It signs checkpoints or tests, which have no entries.'}
                  gaps:
                    type: array
                    description: Why the log cannot account for all that the key did. Without any, it can.
                    items:
                      type: object
                      required: [cause, text]
                      properties:
                        cause: {type: string, enum: [unknown, open, unnamed, exported, recovery, missing, other-log, bad-report]}
                        uses: {type: integer}
                        entry: {type: integer}
                        text: {type: string}
    Page:
      type: object
      additionalProperties: false
      required: [certificates]
      properties:
        certificates: {type: array, maxItems: 500, items: {$ref: '#/components/schemas/Summary'}}
        next: {type: string, format: uri, description: URL of the next page; absent on the last.}
    Problem:
      type: object
      additionalProperties: false
      required: [type, title, status, detail, instance]
      properties:
        type: {type: string, format: uri, description: URL of a help page.}
        title: {type: string}
        status: {type: integer, minimum: 400, maximum: 599}
        detail: {type: string, description: 'What was wrong, where, what is allowed, how to fix it.'}
        instance: {type: string, pattern: '^urn:uuid:', description: Id of the request; also in the server's log.}
        field: {type: string, description: Location in the request's body (JSON pointer).}
        parameter: {type: string, description: 'Name in the path, the query or the headers.'}
        part: {type: string, description: Part of the server that is not ready.}
        listener: {type: string, format: uri, description: 'For a renewal at the wrong port, the URL of the listener for client certificates.'}
        already: {type: boolean, description: An unpublished revocation was recorded before.}
        findings: {type: array, description: What anyone may know of the health of a server that is not ready., items: {$ref: '#/components/schemas/Finding'}}
        same_key: {$ref: '#/components/schemas/SameKey'}
