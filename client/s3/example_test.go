package s3_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	"strake/client/s3"
	"strake/e2e/examplecell"
)

// This example stores an object, and lists the objects below a prefix.
func Example() {
	config, stopS3 := examplecell.StartS3() // In a program, s3.Config{} uses the AWS variables and files.
	defer stopS3()
	ctx := context.Background()
	bucket, err := s3.Open("bucket", config)
	if err != nil {
		log.Panic(err)
	}
	defer bucket.Close()

	if err := bucket.Put(ctx, "pets/cats/1.txt", []byte("meow")); err != nil {
		log.Panic(err)
	}
	for object, err := range bucket.List(ctx, "pets/", true) {
		if err != nil {
			log.Panic(err)
		}
		fmt.Println(object.Key, object.Size)
	}
	// Output: pets/cats/1.txt 4
}

func ExampleParseURL() {
	u, err := s3.ParseURL("s3://datasets/pets/cats")
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(u.Bucket, u.Key)
	// Output: datasets pets/cats
}

func TestMain(m *testing.M) { examplecell.MainWithS3(m) }
