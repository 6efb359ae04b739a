package driver

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// Login is what a client needs to log in with a password.
type Login struct {
	Mechanism string
	User      string
	Password  string
	TLS       *tls.Config
}

// LoginFromEnvironment returns nil if the driver is to connect without TLS and without a password.
func LoginFromEnvironment() *Login {
	if os.Getenv("LOGIN_USER") == "" {
		return nil
	}

	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(Must(os.ReadFile(os.Getenv("LOGIN_CA_FILE"))))
	return &Login{
		Mechanism: os.Getenv("LOGIN_MECHANISM"),
		User:      os.Getenv("LOGIN_USER"),
		Password:  os.Getenv("LOGIN_PASSWORD"),
		TLS:       &tls.Config{RootCAs: authorities},
	}
}
