//go:build strake_rdma

#include "pair.h"

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>

enum {
	// A packet is sent again after 4.096 us * 2^16 = 268 ms, 6 times: a dead path fails after about 2 s.
	// Soft-RoCE treats a count of 7 as unlimited.
	ACK_TIMEOUT = 16,
	RETRIES = 6,
	// Credits keep a receiver from being "not ready". The count is finite (7 is not), so that a peer
	// that posts no buffers fails its connection.
	RNR_RETRIES = 6,
	RNR_TIMER = 12, // 0.64 ms
	HOP_LIMIT = 64,
};

// Not every failure in libibverbs sets errno.
static int failure(void) { return errno ? errno : EIO; }

int pair_open_device(const char *name, struct ibv_pd **pd)
{
	struct ibv_device **list = ibv_get_device_list(NULL);
	if (!list)
		return failure();
	int err = ENODEV;
	for (struct ibv_device **device = list; *device; device++) {
		if (strcmp(ibv_get_device_name(*device), name) != 0)
			continue;
		errno = 0;
		struct ibv_context *context = ibv_open_device(*device);
		*pd = context ? ibv_alloc_pd(context) : NULL;
		err = *pd ? 0 : failure();
		if (context && err)
			ibv_close_device(context);
		break;
	}
	ibv_free_device_list(list);
	return err;
}

void pair_close_device(struct ibv_pd *pd)
{
	struct ibv_context *context = pd->context;
	ibv_dealloc_pd(pd);
	ibv_close_device(context);
}

int pair_query_port(struct ibv_pd *pd, uint8_t port, struct ibv_port_attr *attr)
{
	return ibv_query_port(pd->context, port, attr);
}

int pair_create(struct pair *p, struct ibv_pd *pd, uint8_t port, uint16_t pkey_index, void *memory, size_t bytes, int depth)
{
	errno = 0;
	if (!(p->mr = ibv_reg_mr(pd, memory, bytes, IBV_ACCESS_LOCAL_WRITE)) ||
	    !(p->channel = ibv_create_comp_channel(pd->context)))
		return failure();
	// Spread the connections' interrupts over the adapter's vectors.
	int vectors = pd->context->num_comp_vectors;
	if (!(p->cq = ibv_create_cq(pd->context, 2 * depth, NULL, p->channel, vectors > 0 ? p->channel->fd % vectors : 0)))
		return failure();
	struct ibv_qp_init_attr init = {
		.send_cq = p->cq,
		.recv_cq = p->cq,
		.cap = {.max_send_wr = depth, .max_recv_wr = depth, .max_send_sge = 1, .max_recv_sge = 1},
		.qp_type = IBV_QPT_RC,
	};
	if (!(p->qp = ibv_create_qp(pd, &init)))
		return failure();
	struct ibv_qp_attr attr = {.qp_state = IBV_QPS_INIT, .pkey_index = pkey_index, .port_num = port};
	int err = ibv_modify_qp(p->qp, &attr, IBV_QP_STATE | IBV_QP_PKEY_INDEX | IBV_QP_PORT | IBV_QP_ACCESS_FLAGS);
	return err ? err : ibv_req_notify_cq(p->cq, 0);
}

void pair_destroy(struct pair *p)
{
	if (p->qp)
		ibv_destroy_qp(p->qp);
	if (p->cq)
		ibv_destroy_cq(p->cq);
	if (p->channel)
		ibv_destroy_comp_channel(p->channel);
	if (p->mr)
		ibv_dereg_mr(p->mr);
}

int pair_connect(struct pair *p, const struct pair_route *route)
{
	struct ibv_qp_attr attr = {
		.qp_state = IBV_QPS_RTR,
		.path_mtu = route->mtu,
		.dest_qp_num = route->qp,
		.rq_psn = route->psn,
		.min_rnr_timer = RNR_TIMER,
		.pkey_index = route->pkey_index,
		.ah_attr = {
			.is_global = route->global,
			.grh = {.sgid_index = route->gid_index, .hop_limit = HOP_LIMIT, .traffic_class = route->traffic_class},
			.dlid = route->lid,
			.sl = route->service_level,
			.port_num = route->port,
		},
	};
	memcpy(attr.ah_attr.grh.dgid.raw, route->gid, sizeof route->gid);
	int err = ibv_modify_qp(p->qp, &attr,
				IBV_QP_STATE | IBV_QP_AV | IBV_QP_PATH_MTU | IBV_QP_DEST_QPN | IBV_QP_RQ_PSN |
				IBV_QP_MAX_DEST_RD_ATOMIC | IBV_QP_MIN_RNR_TIMER |
				(route->change_pkey ? IBV_QP_PKEY_INDEX : 0));
	if (err)
		return err;
	attr = (struct ibv_qp_attr){
		.qp_state = IBV_QPS_RTS,
		.timeout = ACK_TIMEOUT,
		.retry_cnt = RETRIES,
		.rnr_retry = RNR_RETRIES,
		.sq_psn = route->own_psn,
	};
	return ibv_modify_qp(p->qp, &attr,
			     IBV_QP_STATE | IBV_QP_TIMEOUT | IBV_QP_RETRY_CNT | IBV_QP_RNR_RETRY | IBV_QP_SQ_PSN |
			     IBV_QP_MAX_QP_RD_ATOMIC);
}

// A receive has the ID 0. Only the last send of a post is signaled, and its ID counts the post's sends.
int pair_post(struct pair *p, const struct pair_buffer *list, int receives, int sends)
{
	struct ibv_sge parts[PAIR_BATCH];
	struct ibv_recv_wr in[PAIR_BATCH], *bad_in;
	struct ibv_send_wr out[PAIR_BATCH], *bad_out;
	for (int i = 0; i < receives + sends; i++)
		parts[i] = (struct ibv_sge){(uintptr_t)p->mr->addr + list[i].offset, list[i].length, p->mr->lkey};
	for (int i = 0; i < receives; i++)
		in[i] = (struct ibv_recv_wr){.next = i + 1 < receives ? &in[i + 1] : NULL, .sg_list = &parts[i], .num_sge = 1};
	for (int i = 0; i < sends; i++)
		out[i] = (struct ibv_send_wr){
			.wr_id = sends,
			.next = i + 1 < sends ? &out[i + 1] : NULL,
			.sg_list = &parts[receives + i],
			.num_sge = list[receives + i].length > 0, // some adapters treat length 0 as 2 GiB
			.opcode = IBV_WR_SEND_WITH_IMM,
			.send_flags = i + 1 < sends ? 0 : IBV_SEND_SIGNALED,
			.imm_data = htonl(list[receives + i].immediate),
		};
	int err = receives ? ibv_post_recv(p->qp, in, &bad_in) : 0;
	return err || !sends ? err : ibv_post_send(p->qp, out, &bad_out);
}

int pair_poll(struct pair *p, struct pair_completion *list)
{
	struct ibv_wc done[PAIR_BATCH];
	int n = ibv_poll_cq(p->cq, PAIR_BATCH, done);
	for (int i = 0; i < n; i++) {
		list[i] = (struct pair_completion){.status = done[i].status, .sends = done[i].wr_id};
		if (done[i].status == IBV_WC_SUCCESS && done[i].wr_id == 0) {
			list[i].length = done[i].byte_len;
			list[i].immediate = done[i].wc_flags & IBV_WC_WITH_IMM ? ntohl(done[i].imm_data) : 0;
		}
	}
	return n;
}

int pair_take_event(struct pair *p)
{
	struct ibv_cq *cq;
	void *unused;
	errno = 0;
	if (ibv_get_cq_event(p->channel, &cq, &unused))
		return failure();
	ibv_ack_cq_events(cq, 1);
	return ibv_req_notify_cq(cq, 0);
}
