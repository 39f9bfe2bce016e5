// Package crypt encrypts the objects of archives with age, and names them with HMAC-SHA256, so
// that a store cannot test a guess of their content.
package crypt
