// Package rest has the handlers of the REST API that every CA serves, in one file for each topic. [API] holds the services that they call.
//
// To add an operation, declare it (package api), write its handler, and add one line to the routes of its topic.
//
// The handlers of the features are in the packages below this one. Their tests are here, so that the server's fixture is linked once.
package rest
