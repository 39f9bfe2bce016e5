# Builds libstrake in OUT, laid out like an installation: include/, lib/ and lib/pkgconfig/.
OUT     ?= ../../bin/capi
CFLAGS  ?= -O2 -g
# The major number is the ABI's. It changes only if a program must be recompiled.
ABI     = 1
OBJECTS = $(patsubst src/%.c,$(OUT)/obj/%.o,$(wildcard src/*.c))

.PHONY: all install
all: $(OUT)/include/strake.h $(OUT)/lib/libstrake.a $(OUT)/lib/libstrake.so $(OUT)/lib/pkgconfig/strake.pc

install: all
	mkdir -p "$(DESTDIR)$(PREFIX)"
	cp -R $(OUT)/include $(OUT)/lib "$(DESTDIR)$(PREFIX)"

$(OUT)/obj/%.o: src/%.c src/internal.h strake.h
	@mkdir -p $(@D)
	$(CC) -std=c11 -D_GNU_SOURCE -Wall -Wextra -Werror -fPIC -fvisibility=hidden -I. $(CFLAGS) -c -o $@ $<

$(OUT)/lib/libstrake.a: $(OBJECTS)
	@mkdir -p $(@D)
	$(AR) rcs $@ $^

$(OUT)/lib/libstrake.so: $(OBJECTS)
	@mkdir -p $(@D)
	$(CC) -shared -Wl,-soname,libstrake.so.$(ABI) $(CFLAGS) $(LDFLAGS) -o $@.$(ABI) $^
	ln -sf libstrake.so.$(ABI) $@

$(OUT)/include/strake.h: strake.h
	install -D -m 644 $< $@

$(OUT)/lib/pkgconfig/strake.pc: strake.pc
	install -D -m 644 $< $@
