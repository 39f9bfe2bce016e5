// Package prefix stores the state that concerns the archives of more than one volume: which cell owns them, whether
// they are encrypted, what happened to their volumes, and when the archives of removed volumes expire.
//
//	_encrypted              the prefix has had encrypted archives
//	TENANT/_volumes/CELL    the tenant's volumes that the cell had at a point in time
//	TENANT/_expiry/VOLUME   the dates on which archives under that name are removed
//	TENANT/_versions/NAME   the tags and checkpoints that the cell had under that name
//	TENANT/VOLUME/          see package repo
//
// No name of a tenant or a volume starts with an underscore, so earlier releases ignore the first four. No archive needs
// them to be restored.
package prefix
