// Package doctor finds out what is wrong with an HSM ([Diagnose]) and what an unknown HSM supports ([Qualify]). It needs no server or audit
// log and signs with throwaway keys only. This is the parent's side: every call into vendor code is made by a child process.
package doctor
