// The calls into libibverbs that fill unions or use its inline functions. Those that return an int
// return 0 or an errno, unless they say otherwise.

#include <stdbool.h>
#include <stdint.h>

#include <infiniband/verbs.h>

// The most work requests in one post, and completions in one poll.
#define PAIR_BATCH 72

struct pair {
	struct ibv_comp_channel *channel;
	struct ibv_cq *cq;
	struct ibv_qp *qp;
	struct ibv_mr *mr;
};

// A buffer in the pair's memory to post, with the immediate data of a send.
struct pair_buffer {
	uint32_t offset, length, immediate;
};

// With status 0: a number of sends, or else a received message.
struct pair_completion {
	uint32_t status, sends, length, immediate;
};

struct pair_route {
	uint8_t gid[16];
	uint32_t qp, psn, own_psn, mtu;
	uint16_t lid, pkey_index;
	uint8_t port, gid_index, traffic_class, service_level;
	bool global;      // send a global route header
	bool change_pkey; // pkey_index is not the one that pair_create was given
};

int pair_open_device(const char *name, struct ibv_pd **pd);
void pair_close_device(struct ibv_pd *pd);
int pair_query_port(struct ibv_pd *pd, uint8_t port, struct ibv_port_attr *attr);
// After an error the caller must still call pair_destroy.
int pair_create(struct pair *p, struct ibv_pd *pd, uint8_t port, uint16_t pkey_index, void *memory, size_t bytes, int depth);
void pair_destroy(struct pair *p);
int pair_connect(struct pair *p, const struct pair_route *route);
// Posts the first `receives` buffers as receives, and the next `sends` as sends.
int pair_post(struct pair *p, const struct pair_buffer *list, int receives, int sends);
// Returns the number of completions, or a negative number.
int pair_poll(struct pair *p, struct pair_completion *list);
// Takes a completion event, and asks for the next. It returns EAGAIN if there is none.
int pair_take_event(struct pair *p);
