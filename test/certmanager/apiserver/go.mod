module k8s.io/apiserver

go 1.27.0
