/// Has written the folders `0.4.0` and `0.5.0`, at commits 4bffea57 and 9ae30095.
/// With `expectedUser: 'ada'`, it has written `0.6.0` at commit 68512625.
///
/// Copy it into the folder `test/released` of a release, and give it a folder.
library;

import 'package:skein_client/skein_client.dart';

import '../scene.dart';

Future<void> main(List<String> arguments) => run({
  'Ada receives one message, and leaves 100 unsent': (scene) async {
    final client = scene.client(store: Store.file(arguments.single));
    final room = (await scene.open(client, user: 'ada')).join('room');
    room.messages.listen(null);
    for (var n = 0; n < 100; n++) {
      await room.enqueue('message', {'text': '"ö😀" $n'}, key: 'k$n').stored;
    }
    await scene.accept();
    scene.socket.publish(1);
    await scene.settle();
  },
});
