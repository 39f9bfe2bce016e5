package s3_test

import (
	"context"
	"fmt"
	"log"

	"strake/client/s3"
)

// This example stores an object, and lists the objects below a prefix.
// It needs a store with the bucket "datasets", and takes the endpoint and the keys from the usual
// AWS variables and files.
func Example() {
	ctx := context.Background()
	bucket, err := s3.Open("datasets", s3.Config{})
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
}

func ExampleParseURL() {
	u, err := s3.ParseURL("s3://datasets/pets/cats")
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(u.Bucket, u.Key)
	// Output: datasets pets/cats
}
