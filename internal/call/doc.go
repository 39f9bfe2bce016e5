// Package call describes an application's call to all the layers that serve it. The call's context carries its caller,
// its class and its timing, and a [StallMeter] measures how long the calls of a mount or a disk wait.
//
// A [Counter] counts how many calls meet their class's latency objective. A client's session sends the counts to
// the metadata leader, which only reports them: they do not steer enforcement.
//
// A call is counted once, by the outermost layer that sees it. A front end, such as the agent or a mount, brackets
// each request with Begin and End. The volume that serves the request knows the tenant and the class, and supplies
// their Counter through the context. If no front end has begun a call, the volume counts its own operation.
//
// Counting takes no lock. Everything here is safe for concurrent use.
package call
