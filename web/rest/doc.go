// Package rest has the handlers of the REST API that every CA serves. Each topic has a type, such as [KeyHandlers], that holds
// the services that its handlers call. [web.New] refuses it if one of them is nil.
//
// To add an operation, declare it (package api), write its handler, and add one line to the routes of its topic.
//
// The handlers of the features are in the packages below this one. Their tests are here, so that the server's fixture is linked once.
package rest
