// Package security adds the flag -ca to a program.
package security

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ca = flag.String("ca", "", "connect with TLS, and trust the certificates in this PEM file")

// Options returns the options for TLS, or none without -ca.
func Options() []kgo.Opt {
	if *ca == "" {
		return nil
	}
	pem, err := os.ReadFile(*ca)
	if err != nil {
		panic(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots})}
}
