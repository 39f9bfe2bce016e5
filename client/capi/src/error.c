#include <stdarg.h>

#include "internal.h"

int strake__fail(strake_error *error, int kind, const char *hint, const char *format, ...)
{
	if (error) {
		va_list args;
		va_start(args, format);
		vsnprintf(error->message, sizeof error->message, format, args);
		va_end(args);
		snprintf(error->hint, sizeof error->hint, "%s", hint);
		error->kind = kind;
	}
	return kind;
}

int strake__fail_json(strake_error *error, int kind, const char *object)
{
	if (error) {
		strake__string(object, "message", error->message, sizeof error->message);
		strake__string(object, "hint", error->hint, sizeof error->hint);
		error->kind = kind;
	}
	return kind;
}

int strake__no_memory(strake_error *error)
{
	return strake__fail(error, STRAKE_NO_SPACE, "", "out of memory");
}
