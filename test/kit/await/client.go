package await

import "net/http"

// Client is what tests use in place of http.DefaultClient. Closing any httptest.Server closes the idle connections of
// http.DefaultTransport. A response without a body is handed over after its connection has become idle, so the end of one test
// would now and then fail a request of a parallel one.
var Client = &http.Client{Transport: &http.Transport{}, Timeout: Patience}
