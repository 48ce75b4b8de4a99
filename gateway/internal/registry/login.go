package registry

import (
	"errors"
	"net/http"

	"chancery.example/chancery.git/services/access/listener"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// identify returns who the Kafka listener would take a client for that came with the request's credentials.
func (r *Registry) identify(kafka *listener.Local, origin listener.Origin, req *http.Request) (listener.Login, error) {
	login, err := r.logins.Identify(kafka, origin, req)
	switch {
	case errors.Is(err, listener.ErrLoginsBusy):
		err = errBusy
	case errors.Is(err, listener.ErrNoCredentials):
		err = rules.Unauthenticated.Errorf("Send the user and password, or the bearer token, with which you log in to Kafka.")
	case err != nil:
		err = rules.Unauthenticated.Errorf("The credentials are not valid for listener %s.", kafka.Name())
	}
	return login, err
}
