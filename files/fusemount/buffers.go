package fusemount

import (
	"math/bits"
	"sync"
)

// minBufferBits makes the smallest buffer a page.
const minBufferBits = 12

// bufferPools holds buffers by the logarithm of their capacity. The largest takes a reply of MaxRequest bytes with its header.
var bufferPools [22]sync.Pool

// getBuffer returns a buffer of the given length, with arbitrary contents.
func getBuffer(length int) *[]byte {
	class := bits.Len(uint(max(length, 1<<minBufferBits) - 1))
	buffer, ok := bufferPools[class].Get().(*[]byte)
	if !ok {
		buffer = new(make([]byte, 1<<class))
	}
	*buffer = (*buffer)[:length]
	return buffer
}

func putBuffer(buffer *[]byte) { bufferPools[bits.Len(uint(cap(*buffer)-1))].Put(buffer) }
